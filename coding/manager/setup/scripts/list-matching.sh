# Usage: list-matching.sh TEMPORARY_DIRECTORY git ls-files OPTION...
# Runs the Git command with the patterns on the standard input as its --exclude-from file.
patterns=$(mktemp "$1/include.XXXXXX") || exit
shift
trap 'rm -f "$patterns"' EXIT
cat > "$patterns" && "$@" --exclude-from="$patterns"
