# Usage: move-files.sh FROM TO PATH...
# Moves each path from one directory to the same path in the other. Safe to repeat.
from=$1 to=$2
shift 2
for path; do
  # An earlier attempt may have moved it.
  [ -e "$from/$path" ] || [ -L "$from/$path" ] || continue
  # A file that the worktree has again is newer than the one that was set aside.
  if [ "$to" = . ] && [ -e "./$path" ]; then
    rm -rf "$from/$path"
    continue
  fi
  mkdir -p "$(dirname "$to/$path")" && mv "$from/$path" "$to/$path" || exit
done
