# Turns on the broker's WebSocket listener, for a proxy that terminates TLS. See docs/operate/websocket.md.
#   docker compose -f docker-compose.yml -f deploy/websocket.yml up -d
x-websocket: &websocket
  COTAL_BROKER_WEBSOCKET: "8080"
  COTAL_WEB_ORIGINS: ${COTAL_WEB_ORIGINS:-}

services:
  trust:
    environment: *websocket
  broker:
    # `trust` writes these settings into the broker's configuration. They are repeated so that a change restarts the broker.
    environment: *websocket
    ports: ["${COTAL_WEBSOCKET_PUBLISH:-127.0.0.1:8080}:8080"]
