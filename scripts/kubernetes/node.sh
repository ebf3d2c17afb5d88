# Usage: unshare --net --mount --uts --ipc --pid --fork --mount-proc bash node.sh FOLDER COMMAND...
#
# Starts one Kubernetes node with the images of FOLDER/images.tar, and runs COMMAND in FOLDER. Nothing outside the
# namespaces can reach the node, and the kernel ends all its processes and mounts when this script exits.
# PAUSE_IMAGE names the pods' sandbox image, and CNI_FOLDER has the network plugins.
set -euo pipefail
[ $$ = 1 ] || { echo "node.sh must be process 1 of its own namespaces" >&2; exit 1; }
folder=$1
shift
cd "$folder"
mkdir -p log pki cni sysctl var/lib var/log volumes
export HOME=$folder KUBECONFIG=$folder/kubeconfig
address=10.244.0.1

start() { "$@" >"log/$1" 2>&1 & }

# Usage: wait_for PROGRAM COMMAND...
wait_for() {
  local deadline=$((SECONDS + 180))
  until "${@:2}" >/dev/null 2>&1; do
    if ((SECONDS > deadline)); then
      echo "$1 did not start; its log ends with:" >&2
      tail -n 30 "log/$1" >&2
      exit 1
    fi
    sleep 1
  done
}

isolate_files() {
  mount --make-rprivate /
  mount --make-rshared /
  mount -t tmpfs tmpfs /run
  mount --bind var/lib /var/lib
  mount --bind var/log /var/log
  # The kubelet would change these settings for the whole machine, so it gets private copies with its values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    local name=${setting%=*}
    echo "${setting#*=}" >"sysctl/${name##*/}"
    [ ! -e "/proc/sys/$name" ] || mount --bind "sysctl/${name##*/}" "/proc/sys/$name"
  done
}

create_network() {
  hostname node
  ip link set lo up
  ip link add cni0 type bridge
  ip address add $address/24 dev cni0
  ip link set cni0 up
  ip route add default dev cni0
  echo 1 >/proc/sys/net/ipv4/ip_forward
  cat >cni/bridge.conflist <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/24", "routes": [{ "dst": "0.0.0.0/0" }] }
}] }
END
}

start_containerd() {
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$PAUSE_IMAGE"
  restrict_oom_score_adj = true
  cni = { bin_dir = "$CNI_FOLDER", conf_dir = "$folder/cni" }
END
  start containerd --config containerd.toml
  wait_for containerd ctr version
  ctr --namespace k8s.io images import images.tar >/dev/null
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >pki/tokens
  openssl req -x509 -newkey rsa:2048 -nodes -keyout pki/key -out pki/cert -subj /CN=test \
    -addext "subjectAltName=IP:$address,IP:10.96.0.1" 2>log/openssl
  cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: "https://$address:6443", certificate-authority: "$folder/pki/cert" } }]
users: [{ name: test, user: { token: "$token" } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test
END
  start etcd --data-dir=etcd --unsafe-no-fsync
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$address --cert-dir=pki \
    --service-cluster-ip-range=10.96.0.0/16 --tls-cert-file=pki/cert --tls-private-key-file=pki/key \
    --token-auth-file=pki/tokens --authorization-mode=RBAC --kubelet-preferred-address-types=InternalIP \
    --service-account-issuer="https://$address:6443" --service-account-key-file=pki/key \
    --service-account-signing-key-file=pki/key
  wait_for kube-apiserver kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 \
    --service-account-private-key-file=pki/key --root-ca-file=pki/cert --flex-volume-plugin-dir="$folder/flex"
  start kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
}

start_node() {
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
failCgroupV1: false
protectKernelDefaults: true
oomScoreAdj: 0
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
volumePluginDir: "$folder/flex"
END
  cat >Corefile <<END
.:53 {
  bind $address
  kubernetes cluster.local {
    kubeconfig "$KUBECONFIG"
  }
}
END
  start kubelet --config=kubelet.yaml --kubeconfig=kubeconfig --node-ip=$address
  start kube-proxy --kubeconfig=kubeconfig --cluster-cidr=10.244.0.0/24 --masquerade-all --oom-score-adj=0 \
    --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
  start coredns -conf Corefile
  wait_for kubelet kubectl wait --for=condition=Ready node/node --timeout=0
}

# A released volume is never bound again, so there are enough for two installations.
create_volumes() {
  for n in $(seq 10); do
    mkdir "volumes/$n"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$n }
spec:
  capacity: { storage: 25Gi }
  accessModes: [ReadWriteOnce]
  local: { path: "$folder/volumes/$n" }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] }
END
  done | kubectl create --filename - >/dev/null
}

isolate_files
create_network
start_containerd
start_control_plane
start_node
create_volumes
# Not exec: process 1 must reap the node's orphans.
"$@"
exit
