# Three nodes on one machine, for tests:
#   docker compose -f deploy/compose.yaml up --build
# The nodes require no access tokens, so that a test needs none, and they warn of that. Other machines cannot reach the published ports.
# Before you publish them on another address, add --require-token to each node's command.
x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: on-failure
  stop_grace_period: 30s
  depends_on:
    secret:
      condition: service_completed_successfully

services:
  # Creates the secret of all nodes at the first start, for their user only. It encrypts and protects their connections.
  secret:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      # The last stage has no shell.
      target: build
    command:
      - sh
      - -ec
      - umask 077; test -s /secret/cluster || head -c 32 /dev/urandom | base64 > /secret/cluster; chown 1654 /secret/cluster
    network_mode: none
    volumes: ["secret:/secret"]
  # Clients use n1.
  n1:
    <<: *node
    command: serve --id n1 --data /data --cluster n1=n1:7001,n2=n2:7001,n3=n3:7001 --cluster-secret /secret/cluster --resp 0.0.0.0:6379 --http 0.0.0.0:8080
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8080:8080"]
    volumes: ["n1:/data", "secret:/secret:ro"]
  n2:
    <<: *node
    command: serve --id n2 --data /data --cluster n1=n1:7001,n2=n2:7001,n3=n3:7001 --cluster-secret /secret/cluster --resp 0.0.0.0:6379 --http 0.0.0.0:8080
    volumes: ["n2:/data", "secret:/secret:ro"]
  n3:
    <<: *node
    command: serve --id n3 --data /data --cluster n1=n1:7001,n2=n2:7001,n3=n3:7001 --cluster-secret /secret/cluster --resp 0.0.0.0:6379 --http 0.0.0.0:8080
    volumes: ["n3:/data", "secret:/secret:ro"]

volumes:
  n1:
  n2:
  n3:
  secret:
