# Scrapes one cluster. The section "Monitor" of the runbook makes the files that are named here.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  # One job for each cluster. The alerts need its name to begin with `pushrail`.
  - job_name: pushrail
    scheme: https
    tls_config: {ca_file: ca.crt}
    authorization: {credentials_file: prometheus.key}
    file_sd_configs:
      - files: [targets.yml]
