# Usage: copy-hooks.sh SHARED_HOOKS
# Updates a clone's copies of the workspace's hooks, if those have changed. Hooks that the task installed itself stay.
set -e
shared=$1 last=.git/cotal-shared-hooks

[ -d "$shared" ] || [ -d "$last" ] || exit 0
! diff -r --no-dereference "$shared" "$last" >/dev/null 2>&1 || exit 0
for hook in "$last"/*; do
  rm -rf ".git/hooks/${hook##*/}"
done
rm -rf "$last"
[ -d "$shared" ] || exit 0
cp -R --remove-destination "$shared/." .git/hooks
cp -R "$shared/." "$last"
# The task's setup may replace a hook.
find .git/hooks -user "$(id -u)" ! -type l -exec chmod g+w {} +
