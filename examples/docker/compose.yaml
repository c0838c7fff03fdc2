# One broker for the host and for other containers: run `docker compose up --build` here.
#
#                    Kafka clients     SDK, CLI and console
#   on the host      localhost:9092    ws://localhost:5640
#   in a container   logloom:5640      ws://logloom:5640
#
# It requires no authentication, so its ports are published only on loopback.
name: logloom
services:
  logloom:
    build:
      context: ../..
      dockerfile: examples/docker/Dockerfile
    environment:
      LOGLOOM_INSECURE_PUBLIC: 'true'
      LOGLOOM_ALLOWED_HOSTS: 'logloom'
      LOGLOOM_ADVERTISED_URL: 'ws://logloom:5640'
      LOGLOOM_HISTORY_MS: '24h'
      LOGLOOM_KAFKA_PORT: '9092'
      LOGLOOM_KAFKA_ADVERTISED_ADDRESS: 'localhost:9092'
    ports: ['127.0.0.1:5640:5640', '127.0.0.1:9092:9092']
    volumes: ['data:/data']
    stop_grace_period: 30s
volumes:
  data:
