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
