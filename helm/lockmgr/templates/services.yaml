{{- include "lockmgr.addValues" . -}}
{{- $fullname := include "lockmgr.fullname" . }}
{{- $hasTls := hasKey (include "lockmgr.secrets" . | fromYaml) "tls" }}
# For clients: all nodes that can reach a leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
    app.kubernetes.io/component: clients
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "lockmgr.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: {{ .Values.service.ports.grpc }}
      targetPort: grpc
      appProtocol: {{ ternary "https" "grpc" $hasTls }}
    - name: http
      port: {{ .Values.service.ports.http }}
      targetPort: http
      appProtocol: {{ ternary "https" "http" $hasTls }}
---
# For traffic between nodes: each node has its own DNS name, even if it is not ready, because nodes need each other to
# become ready. The name of the service has all their addresses, so a client library can avoid a dead machine.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockmgr.headless" . }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "lockmgr.selector" . | nindent 4 }}
  ports:
    # Declared as TCP, so that a service mesh does not retry, balance or time out Raft messages.
    - name: tcp-region
      port: 9091
      targetPort: region
      appProtocol: tcp
    - name: grpc
      port: 9090
      targetPort: grpc
      appProtocol: {{ ternary "https" "grpc" $hasTls }}
    - name: http
      port: 8080
      targetPort: http
      appProtocol: {{ ternary "https" "http" $hasTls }}
{{- if .Values.regionService.enabled }}
{{- range $number := until (int (include "lockmgr.replicas" .)) }}
---
# For regions in other Kubernetes clusters.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-{{ $number }}-region
  labels:
    {{- include "lockmgr.labels" $ | nindent 4 }}
    app.kubernetes.io/component: region
  {{- with $.Values.regionService.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $.Values.regionService.type }}
  publishNotReadyAddresses: true
  {{- if eq $.Values.regionService.type "LoadBalancer" }}
  # Local preserves the source address, which the network policy checks.
  externalTrafficPolicy: {{ default "Local" $.Values.regionService.externalTrafficPolicy }}
  {{- with $.Values.regionService.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- else if eq $.Values.regionService.type "NodePort" }}
  externalTrafficPolicy: {{ default "Cluster" $.Values.regionService.externalTrafficPolicy }}
  {{- end }}
  selector:
    {{- include "lockmgr.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $fullname }}-{{ $number }}
  ports:
    - name: tcp-region
      port: 9091
      targetPort: region
      appProtocol: tcp
{{- end }}
{{- end }}
