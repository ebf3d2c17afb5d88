# Three brokers and two of each daemon. Spaces get three stream replicas.
# It refuses the data of a single broker. To move that, use deploy/grow instead.
#   docker compose -f docker-compose.yml -f deploy/cluster.yml up -d
# On one machine this protects only against process crashes. For several, see docs/operate/machines.md.
x-servers: &servers nats://broker:4222,nats://broker-2:4222,nats://broker-3:4222
# In lame-duck mode, a broker hands its streams to the others, and then closes its connections gradually.
x-lame-duck: &lame-duck { stop_signal: SIGUSR2, stop_grace_period: 60s }

services:
  trust:
    environment: { COTAL_BROKERS: "broker,broker-2,broker-3" }
    volumes: [broker-2-data:/broker/data-2, broker-3-data:/broker/data-3]

  broker:
    <<: *lame-duck
    command: [-c, /etc/nats/nats-cluster.conf]
    volumes: ["./deploy/nats-cluster.conf:/etc/nats/nats-cluster.conf:ro"]

  broker-2:
    extends: { file: docker-compose.yml, service: broker }
    <<: *lame-duck
    command: [-c, /etc/nats/nats-cluster.conf]
    ports: !reset []
    environment: { NATS_SERVER_NAME: broker-2 }
    volumes:
      - ./deploy/nats-cluster.conf:/etc/nats/nats-cluster.conf:ro
      - broker-2-data:/data

  broker-3:
    extends: { file: docker-compose.yml, service: broker }
    <<: *lame-duck
    command: [-c, /etc/nats/nats-cluster.conf]
    ports: !reset []
    environment: { NATS_SERVER_NAME: broker-3 }
    volumes:
      - ./deploy/nats-cluster.conf:/etc/nats/nats-cluster.conf:ro
      - broker-3-data:/data

  spaces:
    environment: { COTAL_SERVERS: *servers, COTAL_REPLICAS: "3" }
    depends_on:
      broker-2: { condition: service_healthy }
      broker-3: { condition: service_healthy }

  provisioner:
    environment: { COTAL_SERVERS: *servers, COTAL_REPLICAS: "3" }
    deploy: { replicas: 2 }

  auth-plane:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

  auth-edge:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

  # One replica, because each manager needs its own data volume.
  manager:
    environment: { COTAL_SERVERS: *servers }

  console:
    environment: { COTAL_SERVERS: *servers }

  cli:
    environment: { COTAL_SERVERS: *servers }

  notifier:
    environment: { COTAL_SERVERS: *servers }

  triggers:
    environment: { COTAL_SERVERS: *servers }

  delivery:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

  workflow:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

  serving:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

  a2a:
    environment: { COTAL_SERVERS: *servers }
    deploy: { replicas: 2 }

volumes:
  broker-2-data:
  broker-3-data:
