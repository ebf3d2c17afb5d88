# Parts of docker-compose.yml that depend on which variables .env sets. This is not an overlay.
#
# Compose has no conditions, so docker-compose.yml extends the service whose name ends in what is set: `-manager` for
# COTAL_IMAGE, and `-core` for COTAL_CORE_IMAGE. With COTAL_IMAGE alone, every service runs that one image, which the
# manager builds, and which is pulled if it is missing. That is what the setting meant before there were two images.
services:
  # Anyone can publish an image under the default names, so they are never pulled.
  policy: &never
    pull_policy: ${COTAL_PULL_POLICY:-never}
  policy-core: *never
  policy-manager-core: *never
  policy-manager: &missing
    pull_policy: ${COTAL_PULL_POLICY:-missing}

  trust: &builds-core
    <<: *never
    build:
      context: ..
      args:
        KIND: core
        NODE_IMAGE: ${COTAL_NODE_IMAGE:-node:24-bookworm-slim}
  trust-core: *builds-core
  trust-manager-core: *builds-core
  trust-manager: *missing

  # `trust` writes these settings into the broker's configuration. They are repeated here so that a change restarts the
  # broker, but only if one is set, so that an upgrade from a version without them does not.
  broker: {}
  broker-sync: &broker-settings
    environment:
      COTAL_BROKER_SYNC: ${COTAL_BROKER_SYNC:-}
      COTAL_BROKER_CLIENT_PING: ${COTAL_BROKER_CLIENT_PING:-}
  broker-ping: *broker-settings
  broker-sync-ping: *broker-settings
