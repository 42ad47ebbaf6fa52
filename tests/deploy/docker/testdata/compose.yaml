# Services as users write them for Kafka's images. The tests choose the image.
services:
  events:
    ports: ["39092:9092"]
    volumes: ["events:/var/lib/kafka/data"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: OUT://localhost:39092,IN://events:19092
      KAFKA_CONTROLLER_LISTENER_NAMES: RAFT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@events:19093
      KAFKA_INTER_BROKER_LISTENER_NAME: IN
      KAFKA_LISTENERS: OUT://:9092,IN://:19092,RAFT://:19093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUT:PLAINTEXT,IN:PLAINTEXT,RAFT:PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_NODE_ID: 1
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_PROCESS_ROLES: broker,controller
    healthcheck:
      test: /opt/kafka/bin/kafka-topics.sh --list --bootstrap-server events:19092
  setup:
    command: [sh, -c, "/opt/kafka/bin/kafka-topics.sh --create --topic orders --partitions 3 --if-not-exists --bootstrap-server events:19092"]
  no-variables:
    volumes: ["first:/bitnami"]
    environment:
      ALLOW_PLAINTEXT_LISTENER: "yes"
  settings-only:
    volumes: ["second:/var/lib/kafka/data"]
    environment:
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_LOG_RETENTION_HOURS: -1
      KAFKA_NUM_PARTITIONS: 3
  secured: # One of three nodes. The test adds the id and the advertised listeners.
    command: [/opt/bitnami/scripts/kafka/entrypoint.sh, /opt/bitnami/scripts/kafka/run.sh]
    user: "1001"
    volumes: ["certs:/opt/bitnami/kafka/config/certs"]
    environment:
      BARNABAS_HTTP_TLS: "true"
      KAFKA_CFG_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: RAFT
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: IN
      KAFKA_CFG_LISTENERS: OUT://:9095,IN://:19092,RAFT://:9093
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: OUT:SASL_SSL,IN:PLAINTEXT,RAFT:PLAINTEXT
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_SUPER_USERS: User:ANONYMOUS
      KAFKA_CLIENT_PASSWORDS: klamm
      KAFKA_CLIENT_USERS: amalia
      KAFKA_KRAFT_CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
      KAFKA_TLS_TYPE: PEM
