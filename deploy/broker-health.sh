# The broker container's health check.
#
# After a failed write, as on a full disk, nats-server refuses writes to that stream or turns JetStream off, until it is
# restarted. Docker does not restart an unhealthy container, so this stops the server once there is space again, and the
# restart policy starts it.
MIN_FREE_KIB=16384

# BusyBox's wget ignores no_proxy, so -Y turns the proxy off.
get() { wget -Y off -q -O - "http://127.0.0.1:8222/$1"; }
has_started() { get 'healthz?js-server-only=true' >/dev/null; }
is_jetstream_off() { get jsz | grep -q '"disabled": *true'; }
# BusyBox's wget does not print the body of an error.
has_write_error() { printf 'GET /healthz?details=true HTTP/1.0\r\n\r\n' | nc -w 2 127.0.0.1 8222 | grep -q 'write error'; }
has_space() { [ "$(df -Pk /data | awk 'NR == 2 { print $4 }')" -ge $MIN_FREE_KIB ]; }

# Writes the use of disk and memory for the proxy, which passes it to Prometheus and `cotal doctor`.
report() {
  varz=$(get varz) || return
  disk=$(df -Pk /data | awk 'NR == 2 { printf "\"diskUsed\": %s, \"diskFree\": %s", $3, $4 }')
  [ -n "$disk" ] || return
  limit=$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null)
  file=/status/$NATS_SERVER_NAME
  printf '{%s, "memoryLimit": "%s", "varz": %s}' "$disk" "$limit" "$varz" >"$file.new" && mv "$file.new" "$file.json"
}

if [ -w /status ]; then report; fi
get healthz && exit 0
if has_started && has_space && { is_jetstream_off || has_write_error; }; then kill 1; fi
exit 1
