{{- include "lockmgr.addValues" . -}}
{{- $secrets := pick (include "lockmgr.secrets" . | fromYaml) "tls" "token" }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "lockmgr.fullname" . }}-test
  labels:
    # A different name than that of the nodes, so that the services do not select this pod.
    app.kubernetes.io/name: {{ include "lockmgr.name" . }}-test
    app.kubernetes.io/instance: {{ .Release.Name }}
    {{- if .Values.istio.enabled }}
    sidecar.istio.io/inject: "true"
    {{- end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- if .Values.istio.enabled }}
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
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: test
      image: {{ default (include "lockmgr.image" .) .Values.test.image }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [node, --input-type=module, --eval]
      args:
        - |
          {{- .Files.Get "files/test.mjs" | nindent 10 }}
        - --
        - {{ include "lockmgr.httpAddress" . }}
      resources:
        requests: { cpu: 50m, memory: 64Mi }
        limits: { memory: 256Mi }
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      {{- with $secrets }}
      env:
        {{- include "lockmgr.credentials" . | trim | nindent 8 }}
      volumeMounts:
        {{- include "lockmgr.secretMounts" . | trim | nindent 8 }}
  volumes:
    {{- include "lockmgr.secretVolumes" . | trim | nindent 4 }}
      {{- end }}
