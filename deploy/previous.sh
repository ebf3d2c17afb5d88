# The record of the version that ran before the last upgrade, for deploy/rollback. It needs rollout.sh. Its files are:
#
#   images       the service, image name and image id of each container
#   commit       the commit from which those images were built, if the checkout has it
#   backup       the directory of the upgrade's backup
#   unfinished   exists until the upgrade has replaced every container
#   machines     the second and third machine at that time
#   outdated     exists if a later upgrade began, but recorded no version
#   restoring    exists while deploy/rollback replaces the data
previous=.cotal/upgrade
deployed_commit=.cotal/deployed-commit
SOURCES='package.json shared services launcher cli workflows'

head_commit() { [ ! -e .git ] || git rev-parse --verify --quiet HEAD 2>/dev/null || true; }
note_commit() { head_commit >$deployed_commit; }

# Usage: recorded_core_image DIRECTORY
recorded_core_image() { awk '$1 == "provisioner" { print $3; exit }' "$1/images"; }

running_images() {
  ids=$(containers_on broker)
  [ -z "$ids" ] ||
    docker inspect --format '{{index .Config.Labels "com.docker.compose.service"}} {{.Config.Image}} {{.Image}}' $ids
}

# The operator may have finished it with another command.
is_upgrade_unfinished() {
  [ -e $previous/unfinished ] && [ ! -e $previous/restoring ] &&
    running_images | grep -q " $(recorded_core_image $previous)\$"
}

# Once daemons have been started again, the data may be newer than any backup.
is_restore_unfinished() { [ -e $previous/restoring ] && [ -z "$(running_core_image)" ]; }

# Usage: commit_of IMAGE
# A plain `docker compose up` records no commit, so this compares the image's sources with each earlier HEAD.
commit_of() (
  head=$(head_commit)
  [ -n "$head" ] || return 0
  mkdir $facts/sources
  docker run --rm --network none "$1" tar -c --ignore-failed-read $SOURCES 2>/dev/null | tar -x -C $facts/sources
  export GIT_INDEX_FILE="$PWD/$facts/index"
  git --work-tree=$facts/sources add --all --force
  earlier=$({ git log --walk-reflogs -n 100 --format=%H && git rev-list -n 1000 HEAD; } | grep -vx "$head" || true)
  for commit in $(cat $deployed_commit 2>/dev/null) $earlier $head; do
    if git diff-index --cached --quiet "$commit" -- $SOURCES ':!*/README.md' 2>/dev/null; then
      echo "$commit"
      break
    fi
  done
)

# Usage: record_version DIRECTORY
# The tags keep the images when a build gives their names to new ones.
record_version() {
  mkdir "$1"
  running_images >"$1/images"
  [ ! -e $machines_file ] || cp $machines_file "$1/machines"
  [ ! -d $previous ] || touch $previous/outdated
  for id in $(cut -d ' ' -f 3 "$1/images" | sort -u); do docker tag "$id" "$project-kept:${id#sha256:}"; done
  image=$(recorded_core_image "$1")
  if [ -n "$image" ]; then commit_of "$image"; fi >"$1/commit"
}

# Usage: changes_version DIRECTORY
# An upgrade to what already runs must not replace the record of the version before.
changes_version() {
  cut -d ' ' -f 3 "$1/images" >$facts/old-ids
  if cut -d ' ' -f 2 $facts/broker.images | grep -qvxFf $facts/old-ids; then return 0; fi
  [ -s "$1/commit" ] && [ "$(cat "$1/commit")" != "$(head_commit)" ] && grep -q '^remove ' $facts/plan
}

forget_older_images() {
  for id in $(docker image ls --format '{{.Tag}}' "$project-kept"); do
    # Docker refuses if a container of another project uses the image.
    grep -qsF "$id" $previous/images || docker image rm "$project-kept:$id" >/dev/null || true
  done
}
