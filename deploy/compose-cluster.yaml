# Three nodes, for clients on the host and in other containers. In a clone of the repository:
#   docker compose -f deploy/compose-cluster.yaml up -d --wait      (or podman compose)
# Clients on the host connect to localhost:9092, and other services in this file to barnabas-1:19092.
name: barnabas-cluster

x-node: &node
  image: barnabas
  pull_policy: never # The first service builds the image.
  command: [serve, --data-dir, /data, --http, "0.0.0.0:9644"]
  healthcheck: # The image has no shell, so the check runs the binary.
    test: [CMD, /barnabas, node, ready, --http, "127.0.0.1:9644", --timeout, 5s]
    interval: 10s
    timeout: 10s
    start_period: 1m
  stop_grace_period: 2m
  restart: unless-stopped

x-settings: &settings
  # The host and the containers reach a node at different addresses, so each has its own listener.
  BARNABAS_LISTENERS: HOST://0.0.0.0:9092,CONTAINERS://0.0.0.0:19092,NODES://0.0.0.0:19093
  BARNABAS_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT,NODES:PLAINTEXT
  BARNABAS_INTER_BROKER_LISTENER_NAME: NODES
  BARNABAS_CLUSTER_JOIN: barnabas-1:19093,barnabas-2:19093,barnabas-3:19093
  BARNABAS_CLUSTER_BOOTSTRAP_EXPECT: 3
  BARNABAS_BROKERS: barnabas-1:19092,barnabas-2:19092,barnabas-3:19092 # For commands that run in a container.

# The ports are published only on loopback, because there is no authentication.
services:
  barnabas-1:
    <<: *node
    pull_policy: build
    build:
      context: ..
      dockerfile: deploy/Containerfile
    environment:
      <<: *settings
      BARNABAS_NODE_ID: 1
      BARNABAS_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://barnabas-1:19092,NODES://barnabas-1:19093
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/data"]

  barnabas-2:
    <<: *node
    environment:
      <<: *settings
      BARNABAS_NODE_ID: 2
      BARNABAS_ADVERTISED_LISTENERS: HOST://localhost:9093,CONTAINERS://barnabas-2:19092,NODES://barnabas-2:19093
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data-2:/data"]

  barnabas-3:
    <<: *node
    environment:
      <<: *settings
      BARNABAS_NODE_ID: 3
      BARNABAS_ADVERTISED_LISTENERS: HOST://localhost:9094,CONTAINERS://barnabas-3:19092,NODES://barnabas-3:19093
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
