# A broker for the programs of this machine and for other containers. In a clone of the repository:
#   docker compose -f deploy/compose.yaml up -d --wait      (or podman compose)
# Programs on this machine find it at localhost:9092, services of this file at barnabas:19092.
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
      # Each listener tells its clients the address by which they, and not the others, reach it.
      - -o
      - listeners=HOST://0.0.0.0:9092,CONTAINERS://0.0.0.0:19092
      - -o
      - advertised.listeners=HOST://localhost:9092,CONTAINERS://barnabas:19092
      - -o
      - listener.security.protocol.map=HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
      - -o
      - inter.broker.listener.name=CONTAINERS
    ports:
      - 127.0.0.1:9092:9092 # There is no access control: this machine only.
    volumes:
      - data:/data
    healthcheck: # The image has no shell; the binary asks by itself.
      test: [CMD, /barnabas, node, status, --timeout, 5s]
      interval: 10s
      timeout: 10s
      start_period: 1m
    stop_grace_period: 2m
    restart: unless-stopped

volumes:
  data:
