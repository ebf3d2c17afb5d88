# Parts of docker-compose.yml that depend on which variables .env sets. This is not an overlay.
#
# Compose has no conditions, so docker-compose.yml extends the service whose name ends in what is set: `-manager` for
# COTAL_IMAGE, `-core` for COTAL_CORE_IMAGE, and `-base` for COTAL_MANAGER_BASE_IMAGE. Without the last two, a
# deployment's overlays may need Git and the added packages in any service.
services:
  # Anyone can publish an image under the default names, so they are never pulled.
  policy: &never
    pull_policy: ${COTAL_PULL_POLICY:-never}
  policy-core: *never
  policy-manager-core: *never
  policy-manager: &missing
    pull_policy: ${COTAL_PULL_POLICY:-missing}

  # The other services get Git and the added packages too, in an image that shares its layers with the manager's.
  trust:
    <<: *never
    build: &with-programs
      context: ..
      args:
        NODE_IMAGE: ${COTAL_NODE_IMAGE:-node:26-bookworm-slim}
        MANAGER_BASE_IMAGE: ${COTAL_MANAGER_BASE_IMAGE:-${COTAL_NODE_IMAGE:-node:26-bookworm-slim}}
        APT_PACKAGES: ${COTAL_APT_PACKAGES:-}
        NPM_PACKAGES: ${COTAL_NPM_PACKAGES:-}

  # Every service runs the one image, which is pulled if it is missing. Building `trust` or `manager` produces it.
  trust-manager: &one-image
    <<: *missing
    build: *with-programs
  trust-manager-base: *one-image

  trust-core: &small-image
    <<: *never
    build:
      context: ..
      args:
        KIND: core
        NODE_IMAGE: ${COTAL_NODE_IMAGE:-node:26-bookworm-slim}
  trust-base: *small-image
  trust-core-base: *small-image
  trust-manager-core: *small-image
  trust-manager-core-base: *small-image

  # `trust` writes this setting into the broker's configuration. It is repeated here so that a change restarts the broker.
  broker: {}
  broker-ping:
    environment:
      COTAL_BROKER_CLIENT_PING: ${COTAL_BROKER_CLIENT_PING:-}

  # With COTAL_A2A_PUBLISH, the proxy gets a public port, and the certificate of deploy/public.yml. That overlay is not
  # required, because it also opens the token exchange, which needs an identity provider.
  proxy: &proxy
    extends: { service: "policy${COTAL_IMAGE:+-manager}${COTAL_CORE_IMAGE:+-core}" }
  proxy-tls:
    <<: *proxy
    ports: ["${COTAL_A2A_PUBLISH:-127.0.0.1:7843}:7843"]
    volumes: ["./tls:/tls:ro"]
    environment:
      COTAL_A2A_TLS_CERT: /tls/fullchain.pem
      COTAL_A2A_TLS_KEY: /tls/privkey.pem
