# Usage: commit-in-sandbox.sh GIT ARGUMENT...
# A sandbox cannot delete a packed stash. The clean-up of lint-staged tries to, unless another entry is left.
if "$1" rev-parse -q --verify refs/stash >/dev/null; then
  "$1" update-ref --create-reflog refs/stash HEAD
fi
exec "$@"
