# Publishes a second space's loopback exchange. See .env.example.
#   docker compose -f docker-compose.yml -f deploy/second-space.yml up -d
services:
  auth-edge:
    ports: ["127.0.0.1::7481"]

  proxy:
    ports: ["127.0.0.1:${COTAL_SECOND_LOOPBACK_PORT:-7490}:7481"]
