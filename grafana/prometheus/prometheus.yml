# Use one job per cluster. In a job named `logloom`, a broker that has never responded also counts as down.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files:
  - rules.yml
scrape_configs:
  - job_name: logloom
    static_configs:
      - targets: ['logloom:5640', 'logloom:5641', 'logloom:5642']
