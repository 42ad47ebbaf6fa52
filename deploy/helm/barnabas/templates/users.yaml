{{- with .Values.auth.users }}
{{- include "barnabas.job" (dict
  "root" $ "name" "users" "hook" "post-install,post-upgrade,post-rollback" "retries" 6 "passwords" .
  "args" (list "user" "apply" "/etc/barnabas/config/users.yaml" "--timeout=2m")
) }}
{{- end }}
