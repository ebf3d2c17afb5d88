# An example that gives the space `lab` its own delivery service, as deploy/scale can. Each of the two services
# mounts only its space's keys. It needs the space `lab`, Docker Engine 26 and Compose 2.26.
# Neither service serves any other space, so give each further space a service too.
#   docker compose -f docker-compose.yml -f deploy/space-daemons.yml up -d --scale delivery-lab=3
services:
  delivery:
    environment: { COTAL_SPACES: main, COTAL_DELIVERY_KEYS: /keys }
    volumes:
      - { type: volume, source: keys-delivery, target: /keys, read_only: true, volume: { subpath: main, nocopy: true } }

  delivery-lab:
    extends: { file: docker-compose.yml, service: delivery }
    environment: { COTAL_SPACES: lab, COTAL_DELIVERY_KEYS: /keys }
    # Prometheus finds it under this name.
    networks: { plane: { aliases: [delivery] } }
    volumes:
      - { type: volume, source: keys-delivery, target: /keys, read_only: true, volume: { subpath: lab, nocopy: true } }
