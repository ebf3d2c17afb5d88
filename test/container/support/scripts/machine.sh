# Usage: machine.sh FOLDER SSH_FOLDER
# The first process of a machine's namespaces. It runs a Docker engine and an SSH server, whose data is in FOLDER, until
# its standard input closes. The kernel then ends every other process of the machine.
set -eu
mkdir -p "$1/var/lib" "$1/var/empty"
ln -s /run "$1/var/run"
mount --bind "$1/var" /var
mount -t tmpfs run /run
printf 'root:*:0:0::%s:/bin/sh\nsshd:*:65534:65534::/:/bin/false\n' "$1" >"$1/passwd"
mount --bind "$1/passwd" /etc/passwd
mkdir /run/sshd
echo started
read -r _
"$SSHD_BIN" -f "$2/sshd_config" -E "$1/sshd.log"
dockerd >"$1/dockerd.log" 2>&1 &
cat
