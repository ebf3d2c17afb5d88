# Usage: write-private.sh PATH
# Writes the standard input to a file that only this user can read, and that appears only when it is complete.
set -e
umask 077
mkdir -p "$(dirname "$1")"
cat > "$1.tmp"
mv "$1.tmp" "$1"
