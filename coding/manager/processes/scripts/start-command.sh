# Usage: start-command.sh PROGRAM ARGUMENT...
# Descriptor 3 is a pipe from the manager, which writes a line once it has recorded this process.
read -r marker <&3 || exit 1

# The line is the marker by which killDescendants finds the processes that have left this process group.
export COTAL_AGENT_MARKER="$marker"
prlimit --pid $$ --locks="$marker": >/dev/null 2>&1

# The pipe closes if the manager dies, and a background process then kills the group.
( (read -r _ <&3; kill -KILL 0) </dev/null >/dev/null 2>&1 & )

exec "$@" 3<&-
