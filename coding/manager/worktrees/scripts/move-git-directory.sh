# Usage: move-git-directory.sh NESTED_REPOSITORY/ SCRATCH_DIRECTORY
# Turns a nested repository into a plain directory, and stores its history in the scratch directory.
mkdir -p "$2" && destination=$(mktemp -d "$2/nested-XXXXXX") && mv -- "$1.git" "$destination"
