{{- if .Values.definitions.file }}
{{- include "barnabas.job" (dict
  "root" $ "name" "apply" "hook" "post-install,post-upgrade" "retries" 6
  "args" (concat (list "apply" "--file=/etc/barnabas/config/definitions.yaml" "--timeout=2m") .Values.definitions.args)
) }}
{{- end }}
