# Usage: ignore-directories.sh DIRECTORY...
# Makes Git ignore those of the directories that exist and have no .gitignore of their own.
set -e
for directory; do
  if [ -d "$directory" ] && [ ! -e "$directory/.gitignore" ]; then
    echo "*" > "$directory/.gitignore"
  fi
done
