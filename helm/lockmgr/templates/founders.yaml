{{- include "lockmgr.addValues" . -}}
{{- $fullname := include "lockmgr.fullname" . }}
{{- $isNew := and .Release.IsInstall (not .Values.join) (not (include "lockmgr.volume" (dict "root" . "number" 0))) }}
{{- $isChange := include "lockmgr.changesMembers" . }}
{{- if or $isNew $isChange }}
# The nodes that create the cluster. A node that is not in this list, or does not find it, joins instead. This is a hook
# and not a part of the release, so that no upgrade and no rollback writes the list again.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-founders
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
  annotations:
    {{- if $isNew }}
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation
    {{- else }}
    # Deletes the list, after the job has found the cluster. From now on, every node without data joins.
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- end }}
immutable: true
{{- if $isNew }}
data:
  {{- range $number := until (int (include "lockmgr.replicas" .)) }}
  {{ $fullname }}-{{ $number }}.env: |
    RAFT_PEERS={{ include "lockmgr.raftPeers" (dict "root" $ "number" $number) }}
    JOIN=
  {{- end }}
{{- end }}
{{- end }}
