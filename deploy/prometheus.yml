# Discovers every daemon instance through Compose DNS.
global:
  scrape_interval: 15s
  scrape_timeout: 5s
  evaluation_interval: 5s

rule_files: [rules.yml]

# The file exists only with deploy/alerts.yml.
alerting:
  alertmanagers: [{ file_sd_configs: [{ files: [alertmanager-*.yml] }] }]

scrape_configs:
  - job_name: provisioner
    dns_sd_configs: [{ names: [provisioner], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: auth-plane
    dns_sd_configs: [{ names: [auth-plane], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: auth-edge
    dns_sd_configs: [{ names: [auth-edge], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: manager
    dns_sd_configs: [{ names: [manager], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: delivery
    dns_sd_configs: [{ names: [delivery], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: serving
    dns_sd_configs: [{ names: [serving], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: a2a
    dns_sd_configs: [{ names: [a2a], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: workflow
    dns_sd_configs: [{ names: [workflow], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: proxy
    static_configs: [{ targets: ["proxy:9464"] }]
  # These two have no targets in a deployment that does not use them.
  - job_name: triggers
    dns_sd_configs: [{ names: [triggers], type: A, port: 9464, refresh_interval: 10s }]
  - job_name: notifier
    dns_sd_configs: [{ names: [notifier], type: A, port: 9464, refresh_interval: 10s }]
  # The services of the second and third machine. The generated file gives each target its job.
  - job_name: machines
    file_sd_configs: [{ files: [/etc/prometheus-targets/*.json] }]
  - job_name: prometheus
    static_configs: [{ targets: ["localhost:9090"] }]
