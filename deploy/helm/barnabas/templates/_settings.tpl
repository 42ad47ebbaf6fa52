{{/* The broker settings that are the same for all nodes. Those that differ are arguments in _pod.tpl. */}}
{{- define "barnabas.settings" -}}
{{- $protocol := include "barnabas.clientProtocol" . }}
{{- $listeners := "CLIENTS://:9092,NODES://:9093" }}
{{- $protocols := printf "CLIENTS:%s,NODES:PLAINTEXT" $protocol }}
{{- if .Values.external.type }}
  {{- $listeners = print $listeners ",EXTERNAL://:9094" }}
  {{- $protocols = print $protocols ",EXTERNAL:" $protocol }}
{{- end }}
{{- $settings := dict
  "listeners" $listeners
  "listener.security.protocol.map" $protocols
  "inter.broker.listener.name" "NODES"
  "controller.quorum.bootstrap.servers" (include "barnabas.seeds" (list . (include "barnabas.nodeSuffix" .) 9093))
  "log.dirs" "/data"
  "http.listen" ":9644"
  "config.providers" "env,dir"
  "config.providers.env.class" "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
  "config.providers.dir.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
}}
{{- if include "barnabas.tlsSecret" . }}
  {{- $_ := set $settings "ssl.keystore.location" "/etc/barnabas/tls" }}
{{- end }}
{{- if .Values.auth.adminSecretName }}
  {{- $superUsers := list "User:admin" }}
  {{- range .Values.auth.superUsers }}{{ $superUsers = append $superUsers (print "User:" .) }}{{ end }}
  {{- /* The administrator uses PLAIN, whose password is a setting. It therefore exists before any SCRAM user does, and its Secret can always restore access. */}}
  {{- $_ := merge $settings (dict
    "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    "super.users" (join ";" $superUsers)
    "sasl.enabled.mechanisms" "SCRAM-SHA-512,SCRAM-SHA-256"
    "listener.name.clients.sasl.enabled.mechanisms" "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN"
    "listener.name.clients.plain.sasl.jaas.config" "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"${env:BARNABAS_PASSWORD}\";"
  ) }}
{{- end }}
{{- $reserved := list "node.id" "broker.id" "advertised.listeners" "process.roles" "log.dir" "metadata.log.dir" "http.tls" "cluster.key" "cluster.join" "cluster.bootstrap.expect" "controller.quorum.voters" }}
{{- range $key, $value := .Values.config }}
  {{- if or (hasKey $settings $key) (has $key $reserved) }}
    {{- fail (printf "config: the chart manages %s; remove it" $key) }}
  {{- end }}
  {{- $_ := set $settings $key $value }}
{{- end }}
{{- /* Helm reads numbers as floats, and only toJson prints large ones without an exponent. */}}
{{- range $key, $value := $settings }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}

{{/* The connection settings of the barnabas command in the brokers' pods and in Jobs. */}}
{{- define "barnabas.cliSettings" -}}
default: local
clusters:
  local:
    brokers: {{ include "barnabas.seeds" (list . (include "barnabas.clientSuffix" .) 9092) | splitList "," | toJson }}
    {{- if include "barnabas.tlsSecret" . }}
    ca: /etc/barnabas/tls/ca.crt
    {{- end }}
    {{- if .Values.auth.adminSecretName }}
    sasl: PLAIN
    user: admin
    {{- end }}
{{- end }}
