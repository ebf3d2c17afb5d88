# Generates the Compose files from the deployment's description, and makes the containers match them. It needs common.sh.
# A step cannot reach Docker, so these functions pass it Docker's answers in files, and take the actions that it plans.
# Lists of container ids, services and machines have no special characters, and are split on purpose. Commands in single
# quotes are for a container's shell.
# shellcheck disable=SC2016,SC2046,SC2086
. deploy/migrations/manager-image.sh

facts=.cotal/deploy
HEALTH_SECONDS=300
# A broker may first have to copy all the data.
BROKER_HEALTH_SECONDS=1800

# Call it before the other functions. If the script fails, it prints $advice.
advice=''
begin_change() {
  prefer_env_file
  lock
  rm -rf $facts
  mkdir -p .cotal
  # The resolved Compose files have secrets.
  mkdir -m 700 $facts
  trap end_change EXIT
  trap 'exit 1' HUP INT TERM
  project=$(project_name)
  [ -n "$project" ] || fail "Compose cannot read its files"
  adopt_manager_image
}

end_change() {
  [ $? = 0 ] || [ -z "$advice" ] || echo "$advice" >&2
  rm -rf $facts
}

# Also checks the image that runs, so that only deploy/upgrade, which takes a backup, changes the version.
has_current_image() {
  version=$(image_label "$(core_image)" org.opencontainers.image.version)
  for image in "$(core_image)" $(running_core_image); do
    grep -q "cotal-data-format=\"$(image_label "$image" cotal-data-format)\"" Dockerfile || return 1
    [ "$(image_label "$image" org.opencontainers.image.version)" = "$version" ] || return 1
  done
}

# While this file has the name of a script, cotal doctor reports that the script has not finished.
UNFINISHED=/desk/run/unfinished
in_operator_state() { quietly run --rm --no-deps -T --entrypoint sh cli -c "$1" </dev/null; }
unfinished_script() { in_operator_state "[ ! -e $UNFINISHED ] || cat $UNFINISHED"; }

# Usage: mark_unfinished SCRIPT
mark_unfinished() {
  in_operator_state "umask 077 && mkdir -p /desk/run && echo $1 >$UNFINISHED"
  [ ! -d .cotal/desk/run ] || echo "$1" >.cotal$UNFINISHED
}

# The file stays, because deploy/desk deletes nothing in a copy.
mark_finished() { mark_unfinished ''; }

require_current_image() {
  [ -n "$(image_id broker "$(core_image)")" ] || fail "the images are missing; run docker compose up -d --wait first"
  has_current_image || fail "the images are of another version than this checkout; run deploy/upgrade first, or check their version out"
}

require_machines() {
  for machine in $(other_machines); do
    docker_on "$machine" version >/dev/null ||
      fail "cannot reach the machine $machine; bring it back, or use deploy/replace"
  done
}

inspect_containers() {
  ids=$(containers_on "$1")
  [ -z "$ids" ] || docker_on "$1" inspect $ids
}

# Collects what the steps need in order to generate files: the operator's Compose files, and the containers.
describe() {
  base_files=$(step_without_service base-files)
  COMPOSE_FILE=$base_files docker compose --profile '*' config --format json >$facts/base.json
  echo "$base_files" | tr : '\n' | {
    index=0
    while read -r file; do
      # Like Compose, and unlike cp, cd does not follow a link to this checkout when it resolves `..`.
      (cd "$(dirname "$file")" && cat "./${file##*/}") >$facts/file-$index
      index=$((index + 1))
    done
  }
  inspect_containers broker >$facts/containers.json
}

generate() {
  describe
  step_without_service generate
  prefer_env_file
}

image_id() { docker_on "$1" image inspect --format '{{.Id}}' "$2" 2>/dev/null || true; }
images_of() { compose_on "$1" config --images | sort -u; }

# Gives every machine its images and mounted files, before any container stops.
distribute() {
  require_machines
  used=$(images_of broker)
  while read -r image policy; do
    echo "$used" | grep -qxF "$image" || continue
    if [ "$policy" = always ] || [ -z "$(image_id broker "$image")" ]; then
      docker pull "$image" >&2
    fi
  done <$facts/pulls
  for machine in $(other_machines); do
    for image in $(images_of "$machine"); do
      id=$(image_id broker "$image")
      [ "$id" != "$(image_id "$machine" "$image")" ] || continue
      # In a rollback, the machine usually still has the image.
      if docker_on "$machine" tag "$id" "$image" 2>/dev/null; then continue; fi
      echo "Copying the image $image to $machine."
      docker save "$image" | docker_on "$machine" load --quiet >/dev/null
    done
    docker_on "$machine" run --rm --interactive --pull never --network none --user root \
      --volume "/var/lib/cotal/$project:/files" "$(core_image)" tar -xp --numeric-owner -C /files <"$facts/$machine.tar"
  done
}

# Collects what the step `plan` needs.
describe_machines() {
  distribute
  echo broker $(other_machines) >$facts/machine-names
  for machine in broker $(other_machines); do
    compose_on "$machine" config --format json >"$facts/$machine.json"
    # Unlike `up`, `config --hash` ignores env_file, so it gets the resolved file.
    compose_on "$machine" config | docker compose --file - config --hash '*' >"$facts/$machine.hashes"
    for image in $(images_of "$machine"); do echo "$image $(image_id "$machine" "$image")"; done >"$facts/$machine.images"
    inspect_containers "$machine" >"$facts/$machine.containers"
  done
}

# Usage: can_publish MACHINE IMAGE PORT
can_publish() { docker_on "$1" run --rm --pull never --no-healthcheck --publish "$3" "$2" true >/dev/null 2>&1; }

# Usage: check_ports IMAGE
# Fails if a port in $facts/ports is not free. Otherwise a container would be removed, and its replacement could not start.
# See cli/deployment/change/ports.ts.
check_ports() {
  [ -s $facts/ports ] || return 0
  is_refused=''
  while read -r machine service port setting rival <&3; do
    if [ "$rival" != - ]; then
      problem="$rival publishes it too"
    elif can_publish "$machine" "$1" "$port"; then
      continue
    elif can_publish "$machine" "$1" 127.0.0.1::9464; then
      problem="it is taken, or the machine lacks that address"
    else
      echo "Docker cannot start a container that tries the port ${port%:*}, so it is not checked." >&2
      continue
    fi
    [ "$machine" = broker ] || service="$service on the machine $machine"
    [ "$setting" = - ] || problem="$problem. To use another, set $setting in .env"
    echo "$service needs the port ${port%:*}, but $problem." >&2
    is_refused=yes
  done 3<$facts/ports
  [ -z "$is_refused" ] || fail "free or change those ports, and run this command again"
}

# The following functions act on $service of $machine.

# `up --no-deps` would store another hash, so that the next `docker compose up` replaced the container again.
create() { compose_on "$machine" --progress quiet create --no-recreate --no-build --pull never "$service"; }

remove() {
  docker_on "$machine" stop "$1" >/dev/null
  docker_on "$machine" rm "$1" >/dev/null
}

run_once() {
  create
  log=$(docker_on "$machine" start --attach "$(containers_on "$machine" "$service")" 2>&1) || fail "$title failed: $log"
}

wait_for_health() {
  [ $# -gt 0 ] || fail "$title has no container"
  case $service in broker | broker-[23]) limit=$BROKER_HEALTH_SECONDS ;; *) limit=$HEALTH_SECONDS ;; esac
  deadline=$(($(date +%s) + limit))
  for id; do
    while :; do
      status=$(docker_on "$machine" inspect --format '{{.State.Status}}{{with .State.Health}} {{.Status}}{{end}}' "$id")
      case $status in running | 'running healthy') break ;; running*) ;; *) deadline=0 ;; esac
      if [ "$(date +%s)" -ge $deadline ]; then
        docker_on "$machine" logs --tail 10 "$id" >&2
        fail "$title did not become healthy; the end of its log is above"
      fi
      sleep 1
    done
  done
}

start_substitute() {
  substitute=$(quietly run --detach --no-deps --use-aliases -T --label "cotal-substitute=$project" "$service")
  (wait_for_health "$substitute") || {
    remove "$substitute"
    exit 1
  }
}

# Usage: stop_substitutes [SERVICE]
stop_substitutes() (
  machine=broker
  filter=label=com.docker.compose.service${1:+=$1}
  for id in $(docker ps --all --quiet --filter "label=cotal-substitute=$project" --filter "$filter"); do remove "$id"; done
)

wait_for_replicas() {
  quietly run --rm --no-deps -T spaces \
    sh -c 'cotal broker replace broker --wait-only --state /state --server "${COTAL_SERVERS%%,*}"' >/dev/null
}

follow_plan() {
  while read -r verb machine service container <&3; do
    title=$service
    [ "$machine" = broker ] || title="$service on the machine $machine"
    case $verb in
      stop) docker_on "$machine" stop "$container" >/dev/null ;;
      remove) remove "$container" ;;
      create) create ;;
      start)
        create
        docker_on "$machine" start $(containers_on "$machine" "$service") >/dev/null
        ;;
      wait) wait_for_health $(containers_on "$machine" "$service") ;;
      run) run_once ;;
      recreate) compose_on "$machine" --progress quiet up --detach --no-deps --force-recreate "$service" ;;
      start-substitute) start_substitute ;;
      stop-substitute) stop_substitutes "$service" ;;
      wait-for-replicas) wait_for_replicas ;;
      report-replaced) echo "Replaced $title." ;;
      advise-restart) echo "The broker keeps running, but its files have changed. To apply them: docker compose restart broker" ;;
      *) fail "the images plan an unknown action, $verb; run deploy/upgrade" ;;
    esac
  done 3<$facts/plan </dev/null
}

# Tells the proxy how many instances there are to be, so that those which are removed next raise no alert.
announce_instances() {
  quietly run --rm --no-deps -T --user root --entrypoint sh spaces \
    -c 'umask 022 && cat >/status/instances.new && mv /status/instances.new /status/instances.json' <$facts/instances.json ||
    echo "Cannot record the numbers of instances, so CotalInstanceLost may fire for those that are removed." >&2
}

# Usage: plan_rollout [SELECTION...]
plan_rollout() {
  describe_machines
  step_without_service plan "$@"
  check_ports "$(core_image)"
}

# Usage: roll_out [SELECTION...]
# See `selector` in cli/deployment/change/units.ts.
roll_out() {
  plan_rollout "$@"
  follow_plan
  # Those of a script that was killed.
  [ $# -gt 0 ] || stop_substitutes
}

# Checks that each machine in $facts/new-machines has its address, and a Docker engine that can run the images.
check_machines() {
  architecture=$(docker version --format '{{.Server.Arch}}')
  while read -r address engine <&3; do
    found=$(docker ${engine:+--host "$engine"} version --format '{{.Server.Arch}}') ||
      fail "cannot reach Docker at $engine; it must work without a password: docker --host $engine version"
    [ "$found" = "$architecture" ] || fail "$address has the architecture $found, but this machine has $architecture"
    if ! docker ${engine:+--host "$engine"} image inspect "$(core_image)" >/dev/null 2>&1; then
      echo "Copying the image $(core_image) to $address."
      docker save "$(core_image)" | docker --host "$engine" load --quiet >/dev/null
    fi
    docker ${engine:+--host "$engine"} run --rm --pull never --publish "$address::9464" "$(core_image)" true ||
      fail "$address is not an address of ${engine:-this machine}"
  done 3<$facts/new-machines
}

# Usage: restore_backup [--keep-paused] [--keep-caller-tokens]
# Fills empty volumes from $backup, and starts everything.
# shellcheck disable=SC2094,SC2120 # It only reads the archives, and its options are optional.
restore_backup() {
  if [ -n "$(other_machines)" ]; then roll_out brokers; else docker compose up --detach --wait $(services "$BROKERS") >&2; fi
  for archive in "$backup"/manager*.tar; do
    quietly run --rm --no-deps -T --cap-add FOWNER --entrypoint tar "$(basename "$archive" .tar)" \
      -x --numeric-owner -C / <"$archive"
  done
  step spaces restore "$@"
  backup=''
  # The listener and the notifier start last, when they have their identities again.
  COMPOSE_PROFILES='' docker compose up --detach --wait >&2
  step cli resume "$@"
  clients=$(services 'triggers|notifier')
  [ -z "$clients" ] || docker compose up --detach --wait --no-deps $clients >&2
  [ -z "$(other_machines)" ] || roll_out
  # Names the actors of an application that have got their access back.
  [ -z "$(services team-secrets)" ] || docker compose logs --no-log-prefix team-secrets
  echo "Everyone must sign in again. Repeat any revocation that you made after the backup."
}
