{{- /*
An upgrade that lowers replicas drains the last node before its pod is deleted, and unregisters it afterwards. If the
drain fails, Helm leaves the StatefulSet as it is. Under "helm template", lookup finds nothing and no hook is rendered.
*/}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "barnabas.name" .) }}
{{- $before := dig "spec" "replicas" 0 $running | int }}
{{- $after := int .Values.replicas }}
{{- if lt $after $before }}
  {{- if lt $after 3 }}
    {{- fail (printf "replicas: cannot scale from %d down to %d, because the metadata quorum needs three nodes" $before $after) }}
  {{- end }}
  {{- if lt (add1 $after) $before }}
    {{- fail (printf "replicas: cannot scale from %d down to %d at once, because that could stop a majority of voters; set replicas=%d first" $before $after (sub $before 1)) }}
  {{- end }}
  {{- if ne (dig "metadata" "annotations" "checksum/pod" "" $running) (include "barnabas.brokerPod" . | sha256sum) }}
    {{- fail "replicas: this upgrade would both remove a node and restart the others; lower replicas in an upgrade of its own" }}
  {{- end }}
  {{- include "barnabas.job" (dict
    "root" . "name" "drain" "hook" "pre-upgrade" "retries" 0 "seconds" .Values.drainTimeoutSeconds
    "args" (list "cluster" "drain" (toString $after))
  ) | nindent 0 }}
---
  {{- /* The command fails until the node has stopped, and Kubernetes retries it. */}}
  {{- include "barnabas.job" (dict
    "root" . "name" "remove" "hook" "post-upgrade" "retries" 6
    "args" (list "cluster" "remove" (toString $after) "--yes")
  ) | nindent 0 }}
{{- end }}
