# An example Prometheus configuration. Scrape every node and gateway directly, not through a load
# balancer. Use one job per cluster, and start its name with "ostraka": the alerts rely on both.
global:
  scrape_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: ostraka
    metrics_path: /-/metrics
    # scheme: https
    authorization: {credentials: TOKEN} # from the servers' --metrics-token-file
    static_configs:
      - targets: [node1:9000, node2:9000, node3:9000, gateway1:9000]

  # The Helm release "store" in the namespace "default". This name lists unready pods too.
  - job_name: ostraka-store
    metrics_path: /-/metrics
    authorization: {credentials: TOKEN} # see docs/operations/helm-values.md
    dns_sd_configs:
      - names: [_s3._tcp.store-ostraka-nodes.default.svc.cluster.local]
