# A Prometheus for one router on the same machine. List every router under targets.
global:
  scrape_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: fingerpost
    static_configs:
      - targets: ["127.0.0.1:8080"]
