# Adds Alertmanager, which sends alerts to the receivers that .env names. See docs/operate/monitoring.md.
services:
  alertmanager:
    image: ${COTAL_ALERTMANAGER_IMAGE:-prom/alertmanager:v0.34.2}
    entrypoint: [sh, /etc/alertmanager/start.sh]
    user: nobody
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: { max-size: 10m, max-file: "3" }
    restart: unless-stopped
    tmpfs: ["/tmp:mode=1777,size=1m"]
    environment:
      COTAL_ALERT_WEBHOOK: ${COTAL_ALERT_WEBHOOK:-}
      COTAL_ALERT_SLACK: ${COTAL_ALERT_SLACK:-}
    networks: [plane, outside]
    ports: ["${COTAL_ALERTMANAGER_PUBLISH:-127.0.0.1:9093}:9093"]
    volumes:
      - ./deploy/alertmanager/start.sh:/etc/alertmanager/start.sh:ro
      - ./deploy/alertmanager/routes.yml:/etc/alertmanager/routes.yml:ro
      - alertmanager:/alertmanager
    healthcheck:
      test: [CMD, wget, -Y, "off", -q, -O, /dev/null, "http://127.0.0.1:9093/-/ready"]
      interval: 15s
      timeout: 5s
      start_period: 60s
      start_interval: 1s
    deploy: { resources: { limits: { cpus: "0.5", memory: 128m } } }

  prometheus:
    volumes: ["./deploy/alertmanager/target.yml:/etc/prometheus/alertmanager-target.yml:ro"]

  proxy:
    environment: { COTAL_ALERTMANAGER: "true" }

volumes:
  alertmanager:
