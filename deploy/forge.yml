# Connects the manager to a repository. deploy/forge/token must have mode 600, so that agents cannot read it.
# See docs/operations/team.md.
services:
  manager:
    volumes: ["./deploy/forge:/forge:ro"]
    environment:
      COTAL_MANAGER_REPOSITORY: ${COTAL_MANAGER_REPOSITORY:?set it in .env to the clone URL}
      COTAL_MANAGER_BRANCH: ${COTAL_MANAGER_BRANCH:-}
      COTAL_MANAGER_FORGE: ${COTAL_MANAGER_FORGE:-}
      COTAL_MANAGER_FORGE_POLL_MS: ${COTAL_MANAGER_FORGE_POLL_MS:-}
      COTAL_MANAGER_FORGE_TOKEN_FILE: /forge/token
      COTAL_MANAGER_FORGE_CA_FILE: ${NODE_EXTRA_CA_CERTS:+/etc/cotal/extra-ca.pem}
