# Usage: write-file.sh PATH
# Writes the standard input to a new file, which can be executed.
set -e
mkdir -p "${1%/*}"
cat >"$1"
chmod +x "$1"
