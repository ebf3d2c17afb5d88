# Usage: write-file.sh PATH
# Replaces a file by the standard input, so that a reader never sees a part of it.
set -e
mkdir -p "$(dirname "$1")"
cat > "$1.tmp"
mv -f "$1.tmp" "$1"
