# Tells Prometheus where to send alerts. deploy/alerts.yml mounts it.
- targets: ["alertmanager:9093"]
