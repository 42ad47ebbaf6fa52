{{- /* Checks across several values, which values.schema.json could not explain. This file renders nothing. */}}
{{- $tls := include "barnabas.tlsSecret" . }}
{{- if eq (int .Values.replicas) 2 }}
  {{- fail "replicas: two nodes have a single voter and tolerate no failure; use 1, or 3 and more" }}
{{- end }}
{{- if and .Values.tls.secretName .Values.tls.issuerRef }}
  {{- fail "tls: set either secretName or issuerRef" }}
{{- end }}
{{- if and .Values.tls.issuerRef (not .Values.tls.issuerRef.name) }}
  {{- fail "tls.issuerRef needs a name" }}
{{- end }}
{{- if and $tls (not .Values.clusterKey.secretName) }}
  {{- fail "tls requires clusterKey.secretName, because any pod could otherwise read all records from the inter-broker port" }}
{{- end }}
{{- with and .Values.tls.secretName (include "barnabas.uncertifiedHosts" .) }}
  {{- fail (printf "stableAddresses: first add these names to the certificate in the Secret %s:%s" $tls .) }}
{{- end }}
{{- range .Values.heldNodes }}
  {{- if ge (int .) (int $.Values.replicas) }}{{ fail (printf "heldNodes: there is no node %d" (int .)) }}{{ end }}
{{- end }}
{{- with .Values.auth }}
  {{- if and .adminSecretName (not $tls) }}
    {{- fail "auth requires tls.secretName or tls.issuerRef, because the administrator's password would otherwise be sent unencrypted" }}
  {{- end }}
  {{- if and (or .users .superUsers) (not .adminSecretName) }}
    {{- fail "auth.users and auth.superUsers require auth.adminSecretName, which turns authentication on" }}
  {{- end }}
  {{- $names := list "admin" }}
  {{- range .users }}
    {{- if has .name $names }}{{ fail (printf "auth.users: the name %s is already in use" .name) }}{{ end }}
    {{- $names = append $names .name }}
  {{- end }}
{{- end }}
{{- with .Values.external }}
  {{- if and (eq .type "LoadBalancer") (not .domain) }}
    {{- fail "external.type=LoadBalancer requires external.domain, because a node must know its address when it starts" }}
  {{- end }}
  {{- if and .type $tls (not .domain) }}
    {{- fail "external access with TLS requires external.domain, because the certificate must name the advertised hosts" }}
  {{- end }}
  {{- if and (or .domain .annotations) (not .type) }}
    {{- fail "external.domain and external.annotations require external.type" }}
  {{- end }}
  {{- if and .loadBalancerSourceRanges (ne .type "LoadBalancer") }}
    {{- fail "external.loadBalancerSourceRanges requires external.type=LoadBalancer" }}
  {{- end }}
{{- end }}
