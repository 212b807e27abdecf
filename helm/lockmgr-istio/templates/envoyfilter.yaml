{{- include "lockmgr-istio.addValues" . -}}
{{- if and .Values.separateConnections.enabled (not .Values.nodeTls) }}
# A node has limits per connection, and Envoy would put the gRPC calls of all clients on a few. So gateways and the
# sidecars of clients get a pool for each connection of a client. No DestinationRule can express this.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: {{ .Release.Name }}-outbound
  namespace: {{ default .Release.Namespace .Values.separateConnections.rootNamespace }}
  labels:
    {{- include "lockmgr-istio.labels" . | nindent 4 }}
spec:
  configPatches:
    {{- range $region := .Values.regions }}
    {{- $names := dict "region" $region "root" $ }}
    {{- $service := dict "service" (include "lockmgr-istio.host" $names) "portNumber" (int $.Values.ports.grpc) }}
    {{- $headless := dict "service" (include "lockmgr-istio.headless" $names) "portNumber" 9090 }}
    {{- include "lockmgr-istio.separatePools" (list "ANY" $service) | nindent 4 }}
    {{- include "lockmgr-istio.separatePools" (list "ANY" $headless) | nindent 4 }}
    {{- end }}
{{- range $region := .Values.regions }}
---
# The sidecar of a node would join these connections again.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: {{ $region.serviceName }}-inbound
  namespace: {{ include "lockmgr-istio.namespace" $region }}
  labels:
    {{- include "lockmgr-istio.labels" $ | nindent 4 }}
spec:
  workloadSelector:
    labels:
      {{- include "lockmgr-istio.selector" $region | nindent 6 }}
  configPatches:
    {{- include "lockmgr-istio.separatePools" (list "SIDECAR_INBOUND" (dict "portNumber" 9090)) | nindent 4 }}
{{- end }}
{{- end }}
