# Usage: create-folder.sh FOLDER FILE_NAME REPOSITORY
# Creates the folder for a repository's worktrees, with a file that has the repository's path.
mkdir -p "$1" && echo "*" > "$1/.gitignore" && printf %s "$3" > "$1/$2"
