# Usage: remove-directories.sh DIRECTORY...
rm -rf "$@" 2>/dev/null && exit
# Go makes the directories of its module cache read-only.
chmod -R u+w "$@" 2>/dev/null
rm -rf "$@"
