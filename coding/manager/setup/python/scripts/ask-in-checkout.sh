# Usage: ask-in-checkout.sh DIRECTORY CACHE_HOME COMMAND...
# Runs a command in the user's checkout and with the user's cache directory, which a sandbox replaces.
cd "$1" || exit
export XDG_CACHE_HOME="$2"
shift 2
exec "$@"
