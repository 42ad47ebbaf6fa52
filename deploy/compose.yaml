# One broker, for clients on the host and in other containers. In a clone of the repository:
#   docker compose -f deploy/compose.yaml up -d --wait      (or podman compose)
# Clients on the host connect to localhost:9092, and other services in this file to barnabas:19092.
services:
  barnabas:
    image: barnabas
    build:
      context: ..
      dockerfile: deploy/Containerfile
    command:
      - serve
      - --data-dir
      - /data
      - --http
      - 0.0.0.0:9644
      # The host and the containers reach the broker at different addresses, so each has its own listener.
      - -o
      - listeners=HOST://0.0.0.0:9092,CONTAINERS://0.0.0.0:19092
      - -o
      - advertised.listeners=HOST://localhost:9092,CONTAINERS://barnabas:19092
      - -o
      - listener.security.protocol.map=HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
      - -o
      - inter.broker.listener.name=CONTAINERS
    ports:
      - 127.0.0.1:9092:9092 # Only on loopback, because there is no authentication.
    volumes:
      - data:/data
    healthcheck: # The image has no shell, so the check runs the binary.
      test: [CMD, /barnabas, node, ready, --timeout, 5s]
      interval: 10s
      timeout: 10s
      start_period: 1m
    stop_grace_period: 2m
    restart: unless-stopped

volumes:
  data:
