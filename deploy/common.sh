# What deploy/setup, backup, restore and upgrade share. Their logic is in cli/deployment, and runs in containers.
set -eu
caller_directory=$PWD
cd "$(dirname "$0")/.."

fail() {
  echo "deploy/${0##*/}: $1" >&2
  exit "${2:-1}"
}

absolute() {
  case $1 in /*) echo "$1" ;; *) echo "$caller_directory/$1" ;; esac
}

quietly() { docker compose --progress quiet "$@"; }

# Prints the enabled services whose names match a pattern.
services() { docker compose config --services | grep -E "^($1)\$" || true; }
MANAGERS='manager(-.*)?'

# Compose prefers the shell's value, which lacks the deployment's own certificate authority.
prefer_env_file() {
  if grep -qs '^NODE_EXTRA_CA_CERTS=' .env; then unset NODE_EXTRA_CA_CERTS; fi
}

# Builds the image in which the steps run. If .env names one image for all services, the manager builds it.
build_core_image() {
  if docker compose config trust | grep -q '^    build:'; then builder=trust; else builder=manager; fi
  docker compose build $builder >&2
}

# Usage: step SERVICE STEP [ARGUMENT...]
# Runs a step in a service's container. If $backup is set, the step sees that directory too.
backup='' terminal=''
step() {
  service=$1
  shift
  set -- --entrypoint node "$service" cli/deployment/main.ts "$@"
  [ -z "$backup" ] || set -- --volume "$backup:/backup" --volume /scratch "$@"
  [ -n "$terminal" ] || set -- -T "$@"
  quietly run --rm --no-deps --user root --cap-add CHOWN --cap-add DAC_OVERRIDE --cap-add FOWNER --cap-add SETGID \
    --cap-add SETUID --volume "$PWD:/checkout" --env "HOST_CHECKOUT=$PWD" "$@"
}

# Like step, for one that must create no volume or network.
step_without_service() {
  set -- "$(docker compose config --images trust)" node cli/deployment/main.ts "$@"
  [ -z "$backup" ] || set -- --volume "$backup:/backup:ro" "$@"
  docker run --rm --pull never --network none --user root --volume "$PWD:/checkout" --env "HOST_CHECKOUT=$PWD" "$@"
}

# Usage: doctor ATTEMPTS
# Prints the first clean report, or else the last, and exits with its code. Services need a moment after they start.
doctor() {
  if [ -d .cotal/desk ]; then deploy/desk >/dev/null; fi
  attempts=$1
  while :; do
    code=0
    report=$(quietly run --rm --no-deps -T --entrypoint sh cli -c 'cotal doctor --space "$COTAL_WEBHOOK_SPACE" 2>&1' </dev/null) || code=$?
    attempts=$((attempts - 1))
    [ $code != 0 ] && [ $attempts -gt 0 ] || break
    sleep 5
  done
  printf '%s\n' "$report"
  exit $code
}
