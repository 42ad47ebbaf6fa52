# A Dafka mesh with two towers, two stores and a broker as its bridge. In a clone of the repository:
#   docker compose -f deploy/compose-dafka.yaml up -d
#   echo hello | docker compose -f deploy/compose-dafka.yaml exec -T store1 barnabas dafka produce letters -c /mesh.zpl
#   barnabas consume letters --from-beginning
# Every node of a mesh connects to every other one, so Dafka clients must run in this file's network.
x-node: &node
  image: barnabas
  pull_policy: never
  configs:
    - {source: mesh, target: /mesh.zpl}
  stop_grace_period: 2m
  restart: unless-stopped

services:
  tower1: &tower
    <<: *node
    command: [dafka, tower, -c, /mesh.zpl, --http, "0.0.0.0:9645"]
  tower2: *tower
  store1: &store
    <<: *node
    command: [dafka, store, -c, /mesh.zpl, --data-dir, /data, --http, "0.0.0.0:9646"]
    hostname: store1 # A store on a new volume then replaces its predecessor.
    volumes: ["store1:/data"]
  store2:
    <<: *store
    hostname: store2
    volumes: ["store2:/data"]
  bridge:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Containerfile
    command: [serve, --data-dir, /data, --listen, "0.0.0.0:9092", -o, "advertised.listeners=PLAINTEXT://localhost:9092", --dafka, -o, dafka.config=/mesh.zpl]
    ports: ["127.0.0.1:9092:9092"] # Only on loopback, because there is no authentication.
    volumes: ["bridge:/data"]

configs:
  mesh:
    file: compose-dafka.zpl

volumes:
  store1:
  store2:
  bridge:
