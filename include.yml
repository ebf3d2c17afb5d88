# Adds Cotal to the Compose project of an application, whose repository has this checkout as its directory `cotal`:
#
#   include: [cotal/include.yml]
#
# The application's own services are in containers.yaml, beside its team file. See docs/operate/application.md.
include:
  - path:
      - docker-compose.yml
      - deploy/application${COMPOSE_FILE:+-refusal}.yml
      - ../containers.yaml
