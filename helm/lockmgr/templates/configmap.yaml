{{- include "lockmgr.addValues" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "lockmgr.fullname" . }}
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
data:
  # Settings of all nodes in the region.
  common.env: |
    CLUSTER_ID={{ .Values.clusterId }}
    {{- with include "lockmgr.regionSetting" . }}
    REGION_ID={{ . }}
    {{- end }}
    REGION_PEERS={{ include "lockmgr.regionPeers" . }}
    JOIN={{ include "lockmgr.join" . }}
    CREATE_CLUSTER=false
    CREATED_FILE=/etc/lockmgr-founders/created.env
    DATA_DIR=/data
    {{- $secrets := include "lockmgr.secrets" . | fromYaml }}
    {{- range $prefix, $secret := dict "TLS" "tls" "PEER_TLS" "peer-tls" }}
    {{- if hasKey $secrets $secret }}
    {{ $prefix }}_CERT=/etc/lockmgr-{{ $secret }}/tls.crt
    {{ $prefix }}_KEY=/etc/lockmgr-{{ $secret }}/tls.key
    {{ $prefix }}_CA=/etc/lockmgr-{{ $secret }}/ca.crt
    {{- end }}
    {{- end }}
    {{- if $secrets.access }}
    ACCESS_FILE=/etc/lockmgr-access/access.json
    {{- end }}
    {{- if $secrets.token }}
    JOIN_TOKEN_FILE=/etc/lockmgr-token/token
    {{- end }}
    {{- $config := omit (include "lockmgr.config" . | fromJson) "CREATE_CLUSTER" }}
    {{- if and .Values.backup.enabled (not (hasKey $config "BACKUP_AGE_MAX_HOURS")) }}
    BACKUP_AGE_MAX_HOURS={{ int .Values.backup.alertAfterHours }}
    {{- end }}
    {{- range $name, $value := $config }}
    {{ include "lockmgr.envLine" (list $name $value) }}
    {{- end }}
