# Connects the manager to a repository. The image links /forge to /secrets/forge, which agents cannot enter.
# See docs/operate/team.md.
services:
  manager:
    volumes: ["./deploy/forge:/secrets/forge:ro"]
    environment:
      COTAL_MANAGER_REPOSITORY: ${COTAL_MANAGER_REPOSITORY:?set it in .env to the clone URL}
      COTAL_MANAGER_BRANCH: ${COTAL_MANAGER_BRANCH:-}
      COTAL_MANAGER_FORGE: ${COTAL_MANAGER_FORGE:-}
      COTAL_MANAGER_FORGE_POLL_MS: ${COTAL_MANAGER_FORGE_POLL_MS:-}
      COTAL_MANAGER_FORGE_TOKEN_FILE: /forge/token
      COTAL_MANAGER_FORGE_CA_FILE: ${NODE_EXTRA_CA_CERTS:+/etc/cotal/extra-ca.pem}
