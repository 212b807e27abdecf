# Scrapes a cluster of `lockmgr init`, with TLS and a token. Replace the targets by your nodes. Paths are relative to
# this file: put rules.yml beside it, and the folder that `lockmgr add-principal DIR prometheus --see ""` writes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

scrape_configs:
  # One job for each cluster, with `lockmgr` in its name.
  - job_name: lockmgr
    scheme: https
    tls_config:
      ca_file: prometheus/ca.pem
    authorization:
      credentials_file: prometheus/token
    # Metrics about other regions have their own `region` label.
    honor_labels: true
    # Each target is the host that `init` was given, and the HTTP_PORT in the node's lockmgr.env.
    static_configs:
      - targets: ["n1.example:8080"]
        labels: { node: n1, region: default }
      - targets: ["n2.example:8080"]
        labels: { node: n2, region: default }
      - targets: ["n3.example:8080"]
        labels: { node: n3, region: default }
