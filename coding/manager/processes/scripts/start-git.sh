# Usage: start-git.sh PROGRAM ARGUMENT...
# Descriptor 3 is a pipe from the manager, which writes a line once it has recorded this process.
read -r _ <&3 || exit 1
exec "$@" 3<&-
