# The broker container's health check.
#
# When its disk fills up, nats-server turns JetStream off until it is restarted. Docker does not restart an unhealthy
# container, so this stops the server once there is space again, and the restart policy starts it.
MIN_FREE_KIB=65536

get() { wget -q -O - "http://127.0.0.1:8222/$1"; }
has_started() { get 'healthz?js-server-only=true' >/dev/null; }
is_jetstream_off() { get jsz | grep -q '"disabled": *true'; }
has_space() { [ "$(df -Pk /data | awk 'NR == 2 { print $4 }')" -ge $MIN_FREE_KIB ]; }

get healthz && exit 0
if has_started && is_jetstream_off && has_space; then kill 1; fi
exit 1
