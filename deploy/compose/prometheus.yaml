global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files:
  - rules/*.yaml
scrape_configs:
  # The rules expect this name.
  - job_name: quorate
    static_configs:
      - targets: [n1:2381, n2:2381, n3:2381]
