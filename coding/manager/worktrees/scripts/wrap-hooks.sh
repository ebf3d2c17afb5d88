# Usage: wrap-hooks.sh DIRECTORY ENVIRONMENT_SCRIPT CONFIG WRAPPER_SCRIPT HOOK_NAME...
# Fills the directory that hooks.ts describes. The second to fourth arguments are the texts of its files.
set -e
directory=$1 environment=$2 config=$3 wrapper=$4
shift 4

fail() {
  echo "$1" >&2
  exit 1
}

# Replaces a file in one step, because an agent's Git may be reading it.
write_file() {
  printf '%s\n' "$2" > "$directory/new"
  chmod a+rx "$directory/new"
  mv -f "$directory/new" "$directory/$1"
}

[ ! -L "$directory" ] || fail "$directory is a link"
mkdir -p "$directory/hooks"
write_file environment.sh "$environment"
for name; do
  write_file "hooks/$name" "$wrapper"
  # Git would skip the wrapper on a file system that allows no programs.
  [ -x "$directory/hooks/$name" ] || fail "cannot make $directory/hooks/$name executable"
done
# The settings come last, so that Git never uses an incomplete set of wrappers.
write_file config "$config"
