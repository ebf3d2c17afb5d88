# The application's own containers. This file extends Cotal's docker-compose.yml, so paths start in the directory `cotal`.
services:
  orders:
    extends: { file: deploy/program.yml, service: limited-program }
    command: [node, /orders/main.mts]
    volumes:
      - ../orders:/orders:ro
      - {
          type: volume,
          source: team-secrets,
          target: /run/cotal,
          read_only: true,
          volume: { subpath: orders, nocopy: true },
        }

  # It knows nothing of Cotal, and has no secret.
  policy:
    build: ../policy
    pull_policy: build
    restart: unless-stopped
    init: true
    networks: [agents]
    environment: { HOST: 0.0.0.0, POLICY_URL: &policy-url "http://policy:9000" }
    healthcheck: { test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/9000"], start_period: 60s, start_interval: 1s }
    deploy: { resources: { limits: { cpus: "1", memory: 256m } } }

  # The agents start, and the workflow is published, once these two serve.
  team:
    environment: { POLICY_URL: *policy-url }
    depends_on:
      orders: { condition: service_healthy }
      policy: { condition: service_healthy }
