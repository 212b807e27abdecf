{{- include "lockmgr.addValues" . -}}
{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $name := printf "%s-backup" (include "lockmgr.fullname" .) }}
{{- $stopProxy := ternary "http://127.0.0.1:15020/quitquitquit" "" .Values.istio.enabled }}
{{- $args := list $stopProxy "--endpoints" (include "lockmgr.clientEndpoint" .) "--dir" "/backups" "--keep" (toString (int $backup.keep)) }}
{{- $spec := dict "restartPolicy" "Never" "serviceAccountName" (include "lockmgr.serviceAccount" .) "automountServiceAccountToken" false }}
{{- /* A large lock table takes more memory than the other programs have. */}}
{{- $memory := dig "limits" "memory" 0 (default dict .Values.resources) | default 0 }}
{{- if eq (include "lockmgr.quantity" (list "resources.limits.memory" $memory)) "0" }}{{ $memory = "2Gi" }}{{ end }}
{{- $pod := dict "root" . "program" "backup" "args" $args "spec" $spec "backups" $backup.claim "memory" $memory }}
# Saves a backup to the volume backup.claim, and then deletes the oldest ones.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # An attempt can fail during an election. The retries take about two and a half minutes.
      backoffLimit: 4
      # A job whose pod never starts would prevent all later ones.
      activeDeadlineSeconds: 1800
      template:
        {{- include "lockmgr.clientPod" $pod | nindent 8 }}
{{- if and .Values.networkPolicy.enabled (not .Values.development) }}
---
# The job has credentials that manage all locks. It accepts no connections, and connects only to the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "lockmgr.clientSelector" $pod | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "lockmgr.selector" . | nindent 14 }}
      ports:
        - { protocol: TCP, port: 9090 }
        {{- if .Values.istio.enabled }}
        - { protocol: TCP, port: 15008 }
        {{- end }}
    {{- include "lockmgr.platformEgress" . | nindent 4 }}
{{- end }}
{{- end }}
