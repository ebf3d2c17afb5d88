# Usage: list-hooks.sh GIT
# Prints the name of each executable file in the directory of hooks, followed by a NUL character.
hooks=$("$1" rev-parse --git-path hooks) || exit
for file in "$hooks"/*; do
  if [ -f "$file" ] && [ -x "$file" ]; then
    printf '%s\0' "${file##*/}"
  fi
done
