# What the scripts in deploy/ share. Their logic is in cli/deployment, and runs in containers.
set -eu
caller_directory=$PWD
cd "$(dirname "$0")/.."

is_list_adopted=''
# In an application's repository, the scripts use the project and the files that include.yml gives `docker compose` there.
adopt_application() {
  application=$(dirname "$PWD")
  grep -qs "^[^#]*${PWD##*/}/include.yml" "$application/compose.yaml" || return 0
  ! grep -qs '^COMPOSE_FILE=' .env || return 0
  if [ -z "${COMPOSE_PROJECT_NAME:-}" ] && ! grep -qs '^COMPOSE_PROJECT_NAME=' .env; then
    name=$(cd "$application" && docker compose config | sed -n 's/^name: //p')
    [ -n "$name" ] || exit 1
    (umask 077 && printf '\nCOMPOSE_PROJECT_NAME=%s\n' "$name" >>.env)
  fi
  files=docker-compose.yml:deploy/application.yml:../containers.yaml
  # Set-up adds its own overlays to the list in .env.
  if [ "${0##*/}" = setup ]; then
    echo "COMPOSE_FILE=$files" >>.env
  elif [ -z "${COMPOSE_FILE:-}" ]; then
    export COMPOSE_FILE="$files"
    is_list_adopted=yes
  fi
}

project=''
OVERLAY=compose.generated.yml
# shellcheck disable=SC2034 # Not every script uses it.
MANAGERS='manager(-.*)?' BROKERS='broker(-[0-9]+)?'

fail() {
  echo "deploy/${0##*/}: $1" >&2
  exit "${2:-1}"
}

absolute() {
  case $1 in /*) echo "$1" ;; *) echo "$caller_directory/$1" ;; esac
}

# Prints the comment at the top of the script.
if [ "${1:-}" = --help ] && [ "${0##*/}" != setup ]; then
  sed -n '2,/^[^#]/s/^# \{0,1\}//p' "deploy/${0##*/}"
  exit
fi

adopt_application

quietly() { docker compose --progress quiet "$@"; }

# Prints the enabled services whose names match a pattern.
services() { docker compose config --services | grep -E "^($1)\$" || true; }

# Compose prefers the shell's values, which may lack the deployment's own certificate authority and generated overlay.
prefer_env_file() {
  if grep -qs '^NODE_EXTRA_CA_CERTS=' .env; then unset NODE_EXTRA_CA_CERTS; fi
  [ -n "${COMPOSE_FILE:-}" ] || return 0
  COMPOSE_FILE=${COMPOSE_FILE%":$OVERLAY"}
  [ ! -e $OVERLAY ] || COMPOSE_FILE=$COMPOSE_FILE:$OVERLAY
}

# The restored .env may list overlays although the replaced one did not, or the other way round.
use_restored_settings() {
  [ -z "$is_list_adopted" ] || unset COMPOSE_FILE
  adopt_application
  prefer_env_file
}

# After an overlay was removed, the generated one may be invalid until it is generated again.
lenient_config() { docker compose config "$@" 2>/dev/null || docker compose --file docker-compose.yml config "$@"; }
project_name() { lenient_config | sed -n 's/^name: //p'; }
core_image() { lenient_config --images trust; }
manager_image() { lenient_config manager | sed -n '/^  manager:$/,/^  [a-z]/s/^    image: //p'; }

# Usage: image_label IMAGE LABEL
image_label() { docker image inspect --format "{{index .Config.Labels \"$2\"}}" "$1"; }

# Usage: has_steps IMAGE
# Whether the image has the program that runs the steps. One from which a deployment upgrades may lack it.
has_steps() { docker run --rm --network none "$1" test -e cli/deployment/main.ts; }

# If .env names one image for all services, both `trust` and `manager` can build it. The scripts use only the manager,
# because Compose labels each build with its service, so the other build would look like a new version.
has_one_image() { [ "$(core_image)" = "$(manager_image)" ]; }

core_builder() { if has_one_image; then echo manager; else echo trust; fi; }

# Prints the checkout's commit, with -dirty if its files have been edited, or nothing without Git.
commit() { [ ! -e .git ] || git describe --always --dirty --abbrev=40 --exclude '*' 2>/dev/null || true; }

# True after a rollback, or an upgrade with --release. A build would then change the version without a backup.
is_release_held() {
  id=$(docker image inspect --format '{{.Id}}' "$(core_image)" 2>/dev/null) &&
    grep -qs "\"heldImage\": *\"$id\"" deploy/setup.json
}

# Usage: build_services [SERVICE...]
build_services() {
  if is_release_held; then
    echo "Not building, because the deployment's release is not from this checkout. deploy/upgrade changes it." >&2
  else
    docker compose build --build-arg "COTAL_COMMIT=$(commit)" "$@" >&2
  fi
}

# Builds the image in which the steps run.
build_core_image() { build_services "$(core_builder)"; }

build_images() {
  builders=''
  if has_one_image; then builders=$(docker compose config --services | grep -vx trust); fi
  # shellcheck disable=SC2086 # A list of services.
  build_services $builders
}

# A deployment of deploy/setup keeps the agents' programs away from the daemons that hold keys. Naming the core image
# selects the small one.
choose_small_image() {
  grep -qs "^COMPOSE_FILE=.*deploy/repositories.yml" .env || return 0
  if grep -qE '^(export )?COTAL_(CORE_)?IMAGE=.' .env || [ -n "${COTAL_IMAGE:-}${COTAL_CORE_IMAGE:-}" ]; then return 0; fi
  printf '\nCOTAL_CORE_IMAGE=%s\n' "$(core_image)" >>.env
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
    --cap-add SETUID --volume "$PWD:/checkout" --env "HOST_CHECKOUT=$PWD" --label "cotal-step=$PWD" "$@"
}

# Like step, for one that must create no volume or network.
step_without_service() { step_in_image "$(core_image)" "$@"; }

# Usage: step_in_image IMAGE STEP [ARGUMENT...]
step_in_image() {
  step_image=$1
  shift
  set -- "$step_image" node cli/deployment/main.ts "$@"
  [ -z "$backup" ] || set -- --volume "$backup:/backup:ro" "$@"
  state=${project:-$(project_name)}_state
  if docker volume inspect "$state" >/dev/null 2>&1; then set -- --volume "$state:/state:ro" "$@"; fi
  docker run --rm --pull never --network none --no-healthcheck --user root --volume "$PWD:/checkout" \
    --env "HOST_CHECKOUT=$PWD" --env "HOST_COMPOSE_FILE=${COMPOSE_FILE:-}" --label "cotal-step=$PWD" "$@"
}

# Lets only one script at a time change the deployment. A script that another one starts shares its lock.
lock() {
  [ "${DEPLOY_LOCK:-}" != "$PWD" ] || return 0
  exec 9<deploy
  # macOS has no flock.
  command -v flock >/dev/null || return 0
  if ! flock -n 9; then
    echo "Waiting for another script of deploy/ to finish." >&2
    flock 9
  fi
  export DEPLOY_LOCK="$PWD"
  # The container of a step outlives a script that is killed.
  for leftover in $(docker ps --quiet --filter "label=cotal-step=$PWD"); do
    docker rm --force --volumes "$leftover" >/dev/null
  done
}

# A machine has the name of its broker. The first one, `broker`, runs these scripts.
machines_file=deploy/generated/machines
other_machines() { [ ! -e $machines_file ] || cut -d ' ' -f 1 $machines_file; }
machine_field() { grep "^$1 " $machines_file | cut -d ' ' -f "$2"; }

# Usage: docker_on MACHINE ARGUMENT...
docker_on() (
  machine=$1
  shift
  [ "$machine" = broker ] || set -- --host "$(machine_field "$machine" 2)" "$@"
  PATH=$PWD/deploy/ssh:$PATH docker "$@"
)

# Usage: compose_on MACHINE ARGUMENT...
compose_on() (
  machine=$1
  shift
  [ "$machine" = broker ] || set -- --parallel 8 --file "$(machine_field "$machine" 3)" "$@"
  docker_on "$machine" compose "$@"
)

# Usage: containers_on MACHINE [SERVICE]
# Prints the ids of the project's containers, whether or not they run, except those of `docker compose run`.
containers_on() {
  docker_on "$1" ps --all --quiet --filter "label=com.docker.compose.project=${project:-$(project_name)}" \
    --filter label=com.docker.compose.oneoff=False --filter "label=com.docker.compose.service${2:+=$2}"
}

# Prints the id of the image that runs now, or nothing.
running_core_image() {
  for id in $(containers_on broker provisioner | head -n 1); do docker inspect --format '{{.Image}}' "$id"; done
}

# Usage: doctor_of SPACE [OPTION]
# An empty SPACE stands for the space of the triggers and the notifier.
# shellcheck disable=SC2016 # The container's shell expands them.
doctor_of() {
  quietly run --rm --no-deps -T --entrypoint sh cli \
    -c 'cotal doctor --space "${1:-$COTAL_WEBHOOK_SPACE}" $2 2>&1' sh "$1" "${2:-}" </dev/null
}

# Usage: report_on SPACE ATTEMPTS
# Prints the first clean report, or else the last, and returns its code. Services need a moment after they start.
report_on() {
  attempts=$2
  while :; do
    code=0
    report=$(doctor_of "$1") || code=$?
    attempts=$((attempts - 1))
    if [ $code = 0 ] || [ $attempts = 0 ]; then break; fi
    sleep 5
  done
  printf '%s\n' "$report"
  return "$code"
}

refresh_desk() { if [ -d .cotal/desk ]; then deploy/desk >/dev/null; fi; }

# Usage: doctor ATTEMPTS
doctor() {
  refresh_desk
  report_on '' "$1"
}

has_only_warnings() {
  case $(doctor_of "$1" --json) in *'"level":"error"'*) false ;; *'"kind":"doctor"'*) true ;; *) false ;; esac
}

# Prints the report of every space, and fails if one has an error.
check_spaces() {
  refresh_desk
  spaces=$(quietly run --rm --no-deps -T --entrypoint ls cli /desk/spaces </dev/null)
  result=0
  for space in $spaces; do
    echo "Space $space:"
    report_on "$space" 6 || has_only_warnings "$space" || result=$code
  done
  return "$result"
}
