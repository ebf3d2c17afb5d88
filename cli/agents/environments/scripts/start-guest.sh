# Usage: start-guest.sh BOOTSTRAP_FILE PERSONA_DIRECTORY
# A container's first program. It waits five minutes for the bootstrap file, and then becomes the manager.
timeout 300 sh -c 'until [ -e "$1" ]; do sleep 0.1; done' sh "$1" || exit
exec cotal manager guest "$1" --data /managed --workspace /workspace --personas "$2"
