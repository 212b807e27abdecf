{{- include "lockmgr-istio.addValues" . -}}
{{- if .Values.authorizationPolicy.enabled }}
{{- $nodes := list }}
{{- range .Values.regions }}
{{- $nodes = append $nodes (printf "*/ns/%s/sa/%s" (include "lockmgr-istio.namespace" .) (default .serviceName .serviceAccount)) }}
{{- end }}
{{- range $region := .Values.regions }}
---
# Only nodes may use the port for traffic between nodes.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: {{ $region.serviceName }}
  namespace: {{ include "lockmgr-istio.namespace" $region }}
  labels:
    {{- include "lockmgr-istio.labels" $ | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "lockmgr-istio.selector" $region | nindent 6 }}
  action: DENY
  rules:
    - from:
        - source:
            notPrincipals: {{ toJson $nodes }}
      to:
        - operation:
            ports: ["9091"]
{{- end }}
{{- end }}
