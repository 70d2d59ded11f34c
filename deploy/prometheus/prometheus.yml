# Monitors a jobnode cluster:  prometheus --config.file=deploy/prometheus/prometheus.yml
# Give each cluster its own job, with a name that starts with jobnode.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [jobnode.rules.yml]

scrape_configs:
  - job_name: jobnode
    # The API address of every node. On EC2, instead of static_configs:
    # ec2_sd_configs: [{port: 5000, filters: [{name: "tag:Name", values: ["jobnode-*"]}]}]
    static_configs:
      - targets: ["127.0.0.1:5000", "127.0.0.1:5010", "127.0.0.1:5020"]
    # With TLS and tokens, as after 'jobnode init' (any token works; see docs/operations.md):
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    # authorization: {credentials_file: token}
