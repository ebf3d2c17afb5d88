# Usage: start-manager.sh PROGRAM ARGUMENT...
# Loads the rules of ../task-firewall.ts, and starts the manager without the capabilities to change them.
if ! { rules=$(cotal-node /app/launcher/container/task-firewall.ts) && echo "$rules" | /usr/sbin/nft --file -; }; then
  # The manager reports this to cotal doctor.
  export TASK_FIREWALL_FAILED=true
fi
exec setpriv --bounding-set=-net_admin,-setpcap "$@"
