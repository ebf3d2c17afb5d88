# Applies the team file of the repository that contains this checkout, at each `up`. See docs/operate/application.md.
#
#   team-secrets   grants the file's actors, and writes their secrets; the application's programs start after it
#   team           applies the rest; it starts after the services that containers.yaml makes it depend on
#   team-ready     does nothing, but lets `docker compose up --wait` wait for `team`, and fail with it
x-step: &step
  extends: { file: docker-compose.yml, service: cli }
  # The scripts in deploy/ leave it to the next `docker compose up` to run these services.
  labels: &labels { cotal-application-step: "true" }
  working_dir: /team
  entrypoint: [cotal, team]
  environment:
    COTAL_TEAM_SECRETS: /team-secrets
    COTAL_TEAM_FILES: /managed/.teams
    # The team file of `cotal init --model` reads this.
    MODEL_URL: ${MODEL_URL:-}

services:
  team-secrets:
    <<: *step
    profiles: !reset []
    command: [up, --actors-only]
    volumes: ["..:/team:ro", "team-secrets:/team-secrets", "team-files:/managed/.teams"]
    depends_on:
      provisioner: &healthy { condition: service_healthy }
      auth-plane: *healthy
      auth-edge: *healthy
      delivery: *healthy

  team:
    <<: *step
    profiles: !reset []
    command: [up]
    volumes: ["..:/team:ro", "team-secrets:/team-secrets:nocopy", "team-files:/managed/.teams:nocopy"]
    depends_on:
      team-secrets: &completed { condition: service_completed_successfully }
      manager: *healthy
      workflow: *healthy
      a2a: *healthy
      proxy: *healthy

  team-ready:
    extends: { file: deploy/program.yml, service: container }
    labels: *labels
    command: [sleep, infinity]
    network_mode: none
    depends_on:
      team: *completed

  manager:
    environment:
      COTAL_MANAGER_TEAM_PERSONAS: /managed/.teams/{space}/personas
    volumes: ["team-files:/managed/.teams:nocopy"]

volumes:
  # A directory for each actor. No backup has it.
  team-secrets:
  # The agents' personas, and copies of their programs.
  team-files:
