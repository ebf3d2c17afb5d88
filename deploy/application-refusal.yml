# include.yml reads this file in place of application.yml if .env lists overlays, which Compose would otherwise leave out.
# It is not an overlay.
x-refusal: ${COTAL_OVERLAYS_ARE_IN_USE:?cotal/.env has COMPOSE_FILE, so run docker compose in the directory cotal}
