# An example Prometheus configuration for one network, with the alert rules from this directory.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: pervade
    static_configs:
      # The `metrics` address of each node. Keep these ports closed to everyone else.
      - targets: ["a.example.org:9545", "b.example.org:9545", "c.example.org:9545", "d.example.org:9545"]
