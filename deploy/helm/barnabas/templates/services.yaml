# Clients bootstrap from any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  selector: {{- include "barnabas.brokerSelector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 9092, targetPort: clients}
---
# This Service gives each pod its DNS name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "barnabas.name" . }}-nodes
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "barnabas.labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "barnabas.brokerSelector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 9092, targetPort: clients}
    - {name: tcp-nodes, port: 9093, targetPort: nodes}
    - {name: http, port: 9644, targetPort: http}
{{- if ne (toString .Values.stableAddresses) "false" }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "barnabas.name" $) . }}
---
# This Service gives a node an IP address that no restart changes, so no DNS cache can have an old one.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-internal
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "barnabas.labels" $ | nindent 4 }}
  annotations:
    {{- /* During a rollback or a scale-down, the node still advertises this name. */}}
    helm.sh/resource-policy: keep
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "barnabas.brokerSelector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: tcp-clients, port: 9092, targetPort: clients}
    - {name: tcp-nodes, port: 9093, targetPort: nodes}
{{- end }}
{{- end }}
