# What an application's containers.yaml can extend. This is not an overlay. See docs/operate/application.md.
services:
  # Has Node 26 and the package `cotal`.
  container:
    image: ${COTAL_CORE_IMAGE:-${COTAL_IMAGE:-${COMPOSE_PROJECT_NAME}-core:local}}
    extends: { file: images.yml, service: "policy${COTAL_IMAGE:+-manager}${COTAL_CORE_IMAGE:+-core}" }
    read_only: true
    init: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    tmpfs: ["/tmp:mode=1777,size=16m"]
    logging: { driver: json-file, options: { max-size: 10m, max-file: "3" } }
    healthcheck: { test: [CMD, "true"], interval: 1h, start_period: 1m, start_interval: 1s }

  # An SDK program that connects with `fromSecret()`. Mount its actor's directory of `team-secrets` at /run/cotal.
  program:
    extends: { service: container }
    restart: unless-stopped
    networks: [agents]
    environment:
      COTAL_SECRET_FILE: /run/cotal/secret.json
      NODE_EXTRA_CA_CERTS: ${NODE_EXTRA_CA_CERTS:+/etc/cotal/extra-ca.pem}
    configs: [{ source: extra-ca, target: /etc/cotal/extra-ca.pem }]
    # The program creates this file once it serves.
    healthcheck: { test: [CMD, test, -e, /tmp/ready], interval: 15s, start_period: 60s, start_interval: 1s }
    depends_on:
      team-secrets: { condition: service_completed_successfully }

  # The same, but it cannot take all of the machine's memory or CPU.
  limited-program:
    extends: { service: program }
    deploy: { resources: { limits: { cpus: "${COTAL_PROGRAM_CPUS:-1}", memory: "${COTAL_PROGRAM_MEMORY:-512m}" } } }
