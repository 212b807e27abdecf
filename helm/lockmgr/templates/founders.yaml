{{- include "lockmgr.addValues" . -}}
{{- $fullname := include "lockmgr.fullname" . }}
{{- $mayFound := include "lockmgr.mayFound" . }}
{{- $isRestoring := include "lockmgr.isRestoring" . }}
{{- $rule := include "lockmgr.foundingRule" . }}
{{- $list := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-bootstrap" $fullname) }}
{{- $isRecorded := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-created" $fullname) }}
# The nodes that create the cluster. A node that is not in this list joins instead.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-bootstrap
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
  {{- if $isRestoring }}
  annotations:
    # A restored node creates its cluster in spite of CREATE_CLUSTER=false. A node without the backup must not.
    lockmgr/restore: "true"
  {{- end }}
{{- if $mayFound }}
data:
  {{- range $number := until (int (include "lockmgr.replicas" .)) }}
  {{ $fullname }}-{{ $number }}.env: |
    RAFT_PEERS={{ include "lockmgr.raftPeers" (dict "root" $ "number" $number) }}
    JOIN=
    CREATE_CLUSTER={{ ternary $rule "false" (empty $isRestoring) }}
  {{- end }}
{{- end }}
{{- if and .Release.IsUpgrade $list (not $mayFound) (not $isRecorded) }}
---
# Overrides the list. It is a hook, so that it remains when a rollback restores the list, and Kubernetes deletes it with
# its owner. Usually files/supervisor.mjs has created it already.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-created
  ownerReferences:
    - { apiVersion: v1, kind: ConfigMap, name: {{ $list.metadata.name }}, uid: {{ $list.metadata.uid | quote }} }
  annotations:
    helm.sh/hook: pre-upgrade
    # After the job of members.yaml has found the cluster.
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  created.env: |
    CREATE_CLUSTER=false
{{- end }}
{{- if and .Release.IsInstall $mayFound $isRecorded }}
---
# Deletes the record that an earlier installation has left behind.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-created
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
