{{- include "lockmgr.addValues" . -}}
{{- with .Values.tls.certManager.issuerRef }}
{{- $fullname := include "lockmgr.fullname" $ }}
{{- $namespace := $.Release.Namespace }}
{{- $domain := printf "svc.%s" $.Values.clusterDomain }}
# One certificate for all nodes. Each presents it to its clients and to the other nodes.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "lockmgr.labels" $ | nindent 4 }}
spec:
  secretName: {{ $fullname }}-tls
  issuerRef:
    {{- toYaml . | nindent 4 }}
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  dnsNames:
    - "*.{{ include "lockmgr.headless" $ }}.{{ $namespace }}.{{ $domain }}"
    - {{ include "lockmgr.headless" $ }}.{{ $namespace }}.{{ $domain }}
    - {{ $fullname }}.{{ $namespace }}.{{ $domain }}
    - {{ $fullname }}.{{ $namespace }}.svc
    - {{ $fullname }}.{{ $namespace }}
    - {{ $fullname }}
    # For kubectl port-forward.
    - localhost
    {{- range $.Values.tls.certManager.dnsNames }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
