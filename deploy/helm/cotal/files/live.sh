# Usage: sh live.sh MONITORING_URL
# The broker's liveness probe. It fails if JetStream is off, or if the broker has no route to another. Clients have only
# the Service's address, so they leave a broker that is cut off only when it restarts.
# It also fails once the disk has space again after a failed write, because that stream refuses writes until a restart.
MIN_FREE_KIB=16384
url=$1
address=${url#http://}
get() { wget -Y off -q -O - "$url/$1"; }
# BusyBox's wget does not print the body of an error.
has_write_error() {
  printf 'GET /healthz?details=true HTTP/1.0\r\n\r\n' | nc -w 2 "${address%:*}" "${address#*:}" | grep -q 'write error'
}
has_space() { [ "$(df -Pk /data | awk 'NR == 2 { print $4 }')" -ge $MIN_FREE_KIB ]; }

if has_write_error && has_space; then exit 1; fi
get 'healthz?js-enabled-only=true' >/dev/null && get routez | grep -q '"num_routes": *[1-9]'
