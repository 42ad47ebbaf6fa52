apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
  annotations:
    {{- /* scale-down.yaml compares this to tell whether an upgrade restarts the brokers. */}}
    checksum/pod: {{ include "barnabas.brokerPod" . | sha256sum }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "barnabas.name" . }}-nodes
  {{- /* No node is ready before a quorum exists, so all pods must be created at once. Updates still go one pod at a time. */}}
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "barnabas.brokerSelector" . | nindent 6 }}
  template: {{- include "barnabas.brokerPod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
