# Lets cluster.test.ts cut a broker's routes without cutting off its clients, and fill a broker's disk.
x-small-disk: &small-disk
  driver_opts: { type: tmpfs, device: tmpfs, o: "size=256m,uid=1000,gid=1000" }

services:
  trust:
    environment: { COTAL_BROKERS: "route-1,route-2,route-3" }
  broker:
    networks: { routes: { aliases: [route-1] } }
  broker-2:
    networks: { routes: { aliases: [route-2] } }
  broker-3:
    networks: { routes: { aliases: [route-3] } }

  # Keeps each tmpfs mounted while its broker is stopped.
  disks:
    image: ${COTAL_IMAGE}
    command: [sleep, infinity]
    init: true
    network_mode: none
    healthcheck: { test: [CMD, "true"] }
    volumes: ["broker-data:/disks/broker", "broker-2-data:/disks/broker-2", "broker-3-data:/disks/broker-3"]

networks:
  routes: { internal: true }

volumes:
  broker-data: *small-disk
  broker-2-data: *small-disk
  broker-3-data: *small-disk
