# Takes the actions that cli/deployment/release plans for a build, an upgrade or a rollback. It needs rollout.sh.

# The image in which the planners run. No service needs to use it.
planner=''

planner_step() { step_in_image "$planner" "$@"; }

describe_project() { docker compose config --format json >"$facts/project.json"; }

describe_images() {
  {
    for image in $(images_of broker); do echo "$image $(image_id broker "$image")"; done
    for repository in "$project-release" "$project-kept"; do
      docker image ls --no-trunc --format '{{.Repository}}:{{.Tag}} {{.ID}}' "$repository"
    done
  } >"$facts/image-ids"
  # Docker still describes the others if one has been removed meanwhile.
  docker image ls --all --quiet | sort -u | xargs docker image inspect >"$facts/images.json" 2>/dev/null || true
}

# Usage: build_aside SERVICE...
# Builds under the names in $facts/build.yml, which no container uses.
build_aside() {
  docker compose config >"$facts/resolved.yml"
  docker compose --file "$facts/resolved.yml" --file "$facts/build.yml" build --build-arg "COTAL_COMMIT=$(commit)" "$@" >&2
}

pull_if_missing() { [ -n "$(image_id broker "$1")" ] || docker pull "$1" >&2; }

# Usage: obtain_planner RELEASE
# Pulls the core image of the release, or builds that of the checkout if RELEASE is empty.
obtain_planner() {
  if [ -n "$1" ]; then
    planner=$1-core
    pull_if_missing "$planner"
  else
    planner=$project-release:build-planner
    echo "services: { $(core_builder): { image: '$planner' } }" >"$facts/build.yml"
    build_aside "$(core_builder)"
  fi
}

start_brokers() {
  echo "Starting the brokers, to read their data."
  if [ -z "$(other_machines)" ]; then
    services "$BROKERS" | xargs docker compose --progress quiet up --detach --wait --no-recreate --no-build
  else
    generate
    roll_out brokers
  fi
}

# Usage: back_up IMAGE DIRECTORY
# An image without steps cannot take a backup, so the planner's takes it instead.
back_up() {
  if has_steps "$1"; then image=$1; else image=$planner; fi
  with_core_image "$image" deploy/backup "$2"
}

stop_and_replace_containers() {
  plan_rollout stop-first
  echo "Stopping all daemons. The spaces are unavailable until the new ones have started."
  stop_substitutes
  follow_plan
}

return_containers() {
  describe_machines
  planner_step plan backwards
  follow_plan
  stop_substitutes
}

# Usage: with_core_image IMAGE COMMAND...
# shellcheck disable=SC2030 # The settings are for this command only.
with_core_image() (
  export COTAL_CORE_IMAGE="$1" COTAL_PULL_POLICY=never
  shift
  "$@"
)

check_commit() {
  git update-index -q --refresh && git read-tree --dry-run -m -u HEAD "$1^{commit}"
}

# Git and tar replace a file instead of writing to it, so the shell can go on reading its script.
check_out() {
  advice="To finish going back, return the checkout to $(git rev-parse HEAD), and run this command again."
  git checkout --quiet --detach "$1"
}

copy_files() {
  advice="To finish going back, return the checkout to the newer version, and run this command again."
  # A copy of a deployment's directory must not bring its settings back.
  { echo .git && sed -n 's#/$##; s#^/#./#; /^[^#!]/p' .gitignore; } >"$facts/own-files"
  tar -c -C "$1" --exclude-from="$facts/own-files" . | tar -xm
}

describe_backup() {
  backup=$PWD/$1
  [ -d "$backup" ] || fail "the upgrade's backup is missing; put it back at $backup"
  planner_step describe-restore
}

# Reads from descriptor 5, where deploy/rollback keeps its standard input.
is_confirmed=''
confirm() {
  [ -z "$is_confirmed" ] || return 0
  [ -t 5 ] || fail "nothing was changed, because there is no terminal to ask in; add --yes" 2
  printf 'Type yes to go back: '
  read -r answer <&5 || answer=''
  [ "$answer" = yes ] || fail "nothing was changed"
}

delete_volumes() {
  describe_project
  volumes=$(planner_step release data-volumes)
  for volume in $volumes; do docker volume rm --force "$volume" >/dev/null; done
}

delete_data() {
  stop_substitutes
  for machine in $(other_machines); do compose_on "$machine" --progress quiet down --volumes --remove-orphans; done
  quietly --profile '*' down --remove-orphans
  delete_volumes
  planner_step unpack
  use_restored_settings
  # The restored settings may use the broker's volume from before deploy/grow.
  delete_volumes
}

# What a failure advises once the script has begun to change the deployment.
unfinished_advice=''

# Usage: take_action VERB ARGUMENTS
# See cli/deployment/release/actions.ts.
# shellcheck disable=SC2086 # An unquoted $2 is a list of arguments.
take_action() {
  case $1 in
    print) printf '%s\n' "$2" ;;
    build) build_aside $2 ;;
    pull) docker pull "$2" >&2 ;;
    pull-if-missing) pull_if_missing "$2" ;;
    tag) docker tag $2 ;;
    # Docker refuses if a container of another project uses the image.
    untag) docker image rm "$2" >/dev/null || true ;;
    start-brokers) start_brokers ;;
    back-up) back_up $2 ;;
    try-back-up) back_up $2 || echo "Continuing the unfinished upgrade without a further backup." ;;
    back-up-current) deploy/backup || fail "nothing was changed; to go back without this backup, add --no-backup" ;;
    check-commit) check_commit "$2" || fail "Git cannot check out $2; name that version's commit or files with --to" ;;
    describe-backup) describe_backup "$2" ;;
    count-losses) step spaces count-losses || echo "The spaces did not answer, so the loss cannot be counted." ;;
    confirm) confirm ;;
    record)
      advice=$unfinished_advice
      planner_step release record
      ;;
    mark-unfinished) with_core_image "$planner" mark_unfinished "${0##*/}" ;;
    mark-finished) mark_finished ;;
    delete-data) delete_data ;;
    restore-image-names) planner_step release restore-image-names ;;
    check-out) check_out "$2" ;;
    copy-files) copy_files "$2" ;;
    generate) generate ;;
    replace-containers) roll_out ;;
    stop-and-replace-containers) stop_and_replace_containers ;;
    return-containers) return_containers ;;
    restore-backup)
      # shellcheck disable=SC2119 # The runs resume.
      restore_backup
      ;;
    *) fail "the images plan an unknown action, $1; check out the commit from which they were built" ;;
  esac
}

# Usage: carry_out PLAN [ARGUMENT...]
# See `plan` in cli/deployment/release/steps.ts.
carry_out() {
  describe_project
  describe_images
  inspect_containers broker >"$facts/containers.json"
  # Like the scripts' own refusals, those of a planner end with 1, or with 2 for a wrong argument.
  planner_step release plan "$@" || case $? in 2) exit 2 ;; *) exit 1 ;; esac
  while read -r action arguments <&4; do take_action "$action" "$arguments"; done 4<"$facts/actions"
}
