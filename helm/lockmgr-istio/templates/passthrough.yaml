{{- include "lockmgr-istio.addValues" . -}}
{{- if and .Values.gateway.enabled .Values.nodeTls }}
{{- $default := include "lockmgr-istio.defaultRegion" . }}
{{- $hosts := list .Values.host (printf "*.%s" .Values.host) }}
# The gateway does not decrypt TLS, so the nodes see the certificates of their clients.
apiVersion: networking.istio.io/v1
kind: Gateway
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "lockmgr-istio.labels" . | nindent 4 }}
spec:
  selector:
    {{- toYaml .Values.gateway.selector | nindent 4 }}
  servers:
    - port:
        number: {{ .Values.gateway.tls.port }}
        name: tls-grpc
        protocol: TLS
      hosts: {{ toJson $hosts }}
      tls:
        mode: PASSTHROUGH
---
# The requested host name selects the region.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "lockmgr-istio.labels" . | nindent 4 }}
spec:
  hosts: {{ toJson $hosts }}
  gateways: [{{ .Release.Name }}]
  tls:
    {{- range $region := .Values.regions }}
    {{- $name := include "lockmgr-istio.regionName" $region }}
    {{- $names := list (printf "%s.%s" $name $.Values.host) }}
    {{- if eq $name $default }}
    {{- $names = prepend $names $.Values.host }}
    {{- end }}
    - match:
        - port: {{ $.Values.gateway.tls.port }}
          sniHosts: {{ toJson $names }}
      route:
        - destination:
            host: {{ include "lockmgr-istio.host" (dict "region" $region "root" $) }}
            port: { number: {{ $.Values.ports.grpc }} }
    {{- end }}
{{- end }}
