{{- include "lockmgr-istio.addValues" . -}}
{{- if .Values.peerAuthentication.enabled }}
{{- range $region := .Values.regions }}
---
# The nodes accept only mutual TLS.
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata:
  name: {{ $region.serviceName }}
  namespace: {{ include "lockmgr-istio.namespace" $region }}
  labels:
    {{- include "lockmgr-istio.labels" $ | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "lockmgr-istio.selector" $region | nindent 6 }}
  mtls:
    mode: STRICT
{{- end }}
{{- end }}
