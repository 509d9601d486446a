# Three nodes on one machine, each in a container of its own:
#
#   make image ENGINE=docker
#   docker compose --file deploy/compose/compose.yaml up
#
# Then node 1 answers at 127.0.0.1:7400 (HTTP) and :7401 (gRPC), node 2 at :7410 and :7411, node 3 at :7420 and :7421.

name: quorate

x-node: &node
  image: localhost/quorate
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  restart: on-failure
  # Longer than shutdown_timeout.
  stop_grace_period: 30s
  ulimits:
    nofile: 1048576
  healthcheck:
    test: ["CMD", "/usr/bin/quorate", "cluster", "status", "--endpoint", "127.0.0.1:7401", "--timeout", "5s"]
    interval: 10s
    timeout: 10s
    start_period: 60s

services:
  quorate-1:
    <<: *node
    hostname: quorate-1
    environment:
      QUORATE_NODE_ID: "1"
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7401:7401"]
    volumes:
      - ./quorate.yaml:/etc/quorate/quorate.yaml:ro
      - quorate-1:/var/lib/quorate

  quorate-2:
    <<: *node
    hostname: quorate-2
    environment:
      QUORATE_NODE_ID: "2"
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7411:7401"]
    volumes:
      - ./quorate.yaml:/etc/quorate/quorate.yaml:ro
      - quorate-2:/var/lib/quorate

  quorate-3:
    <<: *node
    hostname: quorate-3
    environment:
      QUORATE_NODE_ID: "3"
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7421:7401"]
    volumes:
      - ./quorate.yaml:/etc/quorate/quorate.yaml:ro
      - quorate-3:/var/lib/quorate

volumes:
  quorate-1:
  quorate-2:
  quorate-3:
