{{/* The name leaves room for the suffixes of Services and Jobs within Kubernetes' 63 characters. */}}
{{- define "barnabas.name" -}}
{{- ternary .Release.Name (printf "%s-barnabas" .Release.Name) (contains "barnabas" .Release.Name) | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{- define "barnabas.labels" -}}
app.kubernetes.io/name: barnabas
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The component keeps the pods of Jobs out of the Services and the disruption budget. */}}
{{- define "barnabas.brokerSelector" -}}
app.kubernetes.io/name: barnabas
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: broker
{{- end }}

{{- define "barnabas.bootstrapHost" -}}
{{ include "barnabas.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Each pod has the DNS name POD.podDomain. */}}
{{- define "barnabas.podDomain" -}}
{{ include "barnabas.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The addresses of the first three pods, for (list $ PORT). Only these pods bootstrap a cluster, so several pods that are
added at once cannot form a second one. The list does not depend on later pods, so scaling restarts no broker.
*/}}
{{- define "barnabas.seeds" -}}
{{- $root := index . 0 }}
{{- $seeds := list }}
{{- range until (min 3 $root.Values.replicas | int) }}
{{- $seeds = append $seeds (printf "%s-%d.%s:%d" (include "barnabas.name" $root) . (include "barnabas.podDomain" $root) (index $ 1)) }}
{{- end }}
{{- join "," $seeds }}
{{- end }}

{{/* The name of the Secret with the certificate. It is empty without TLS. */}}
{{- define "barnabas.tlsSecret" -}}
{{- if .Values.tls.issuerRef }}{{ include "barnabas.name" . }}-tls{{ else }}{{ .Values.tls.secretName }}{{ end }}
{{- end }}

{{- define "barnabas.clientProtocol" -}}
{{- if .Values.auth.adminSecretName }}SASL_SSL{{ else if include "barnabas.tlsSecret" . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}
