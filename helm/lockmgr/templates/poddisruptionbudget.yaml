{{- include "lockmgr.addValues" . -}}
{{- if and .Values.podDisruptionBudget.enabled (not .Values.development) }}
# Drains evict one node at a time. The next one is evicted only after the previous one is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "lockmgr.fullname" . }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # A node that is not ready does not block a drain, unless too few of the other nodes are ready.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      {{- include "lockmgr.selector" . | nindent 6 }}
{{- end }}
