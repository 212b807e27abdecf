{{- include "lockmgr.addValues" . -}}
{{- if include "lockmgr.changesMembers" . }}
{{- $fullname := include "lockmgr.fullname" . }}
{{- $secrets := pick (include "lockmgr.secrets" . | fromYaml) "tls" "token" }}
{{- $was := int (index (include "lockmgr.running" . | fromYaml) "lockmgr/nodes") }}
# Removes the members whose pods this upgrade deletes. New nodes add themselves. The upgrade stops if this job fails.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $fullname }}-members
  labels:
    {{- include "lockmgr.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        # A different name than that of the nodes, so that the services do not select this pod.
        app.kubernetes.io/name: {{ include "lockmgr.name" . }}-members
        app.kubernetes.io/instance: {{ .Release.Name }}
        {{- if .Values.istio.enabled }}
        sidecar.istio.io/inject: "true"
      annotations:
        proxy.istio.io/config: |
          holdApplicationUntilProxyStarts: true
        {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "lockmgr.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: members
          image: {{ include "lockmgr.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [node, --input-type=module, --eval]
          args:
            - |
              {{- .Files.Get "files/members.mjs" | nindent 14 }}
            - --
            - {{ include "lockmgr.clientAddress" . }}
            {{- range $number := untilStep (sub $was 1 | int) (sub (include "lockmgr.replicas" .) 1 | int) -1 }}
            - {{ if ne $.Values.regionId "default" }}{{ $.Values.regionId }}/{{ end }}{{ $fullname }}-{{ $number }}
            {{- end }}
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          {{- with $secrets }}
          env:
            {{- include "lockmgr.credentials" . | trim | nindent 12 }}
          volumeMounts:
            {{- include "lockmgr.secretMounts" . | trim | nindent 12 }}
      volumes:
        {{- include "lockmgr.secretVolumes" . | trim | nindent 8 }}
      {{- end }}
{{- end }}
