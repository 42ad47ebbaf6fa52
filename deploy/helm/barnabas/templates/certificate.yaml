{{- with .Values.tls.issuerRef }}
{{- $name := include "barnabas.name" $ -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "barnabas.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "barnabas.tlsSecret" $ }}
  issuerRef: {{ toJson . }}
  dnsNames:
    - {{ $name }}
    - {{ $name }}.{{ $.Release.Namespace }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - {{ include "barnabas.bootstrapHost" $ }}
    - "*.{{ include "barnabas.podDomain" $ }}"
    {{- if $.Values.stableAddresses }}
    {{- /* Spare names let new nodes start before the next certificate is issued. */}}
    {{- range until (add $.Values.replicas 10 | int) }}
    - {{ $name }}-{{ . }}{{ include "barnabas.stableSuffix" $ }}
    {{- end }}
    {{- end }}
    {{- with $.Values.external.domain }}
    - "*.{{ . }}"
    {{- end }}
{{- end }}
