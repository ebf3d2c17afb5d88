# Starts the image's programs by their released paths, so that each exits after loading. Prints each exit code, and then
# the code caches that were written, which are those that were missing or that V8 rejected. Run it as root.
touch /tmp/started
for command; do
  # shellcheck disable=SC2086 # A command is several words.
  COTAL_DRAIN_MS=none node $command >/dev/null 2>&1
  echo "$? $(realpath "$(echo "$command" | grep -oE '[^ ]+\.[jt]s')")"
done
find /app/dist -name '*.cache' -newer /tmp/started
