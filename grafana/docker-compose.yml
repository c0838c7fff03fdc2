# The demo with Prometheus and Grafana: run `docker compose up --build` here, and open http://localhost:3000.
# Nothing in this stack requires authentication, so its ports are published only on loopback.
name: logloom-demo
services:
  logloom:
    build:
      context: ..
      dockerfile: examples/docker/Dockerfile
    # Each step spans several scrapes. Prometheus connects to the three nodes by the service name.
    command: demo --for 40s --linger 24h --port 5640 --host 0.0.0.0 --insecure-public --allowed-hosts logloom
    ports: ['127.0.0.1:5640:5640']
  prometheus:
    image: prom/prometheus:v3.17.1
    volumes: ['./prometheus:/etc/prometheus:ro']
    ports: ['127.0.0.1:9090:9090']
  grafana:
    image: grafana/grafana:13.3.2
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/overview.json
    volumes:
      - ./provisioning:/etc/grafana/provisioning:ro
      - ./dashboards:/var/lib/grafana/dashboards:ro
    ports: ['127.0.0.1:3000:3000']
