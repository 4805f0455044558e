#!/usr/bin/env bash
# A real multi-node Kubernetes cluster in Linux namespaces, with no route out. See ../README.md.
set -euo pipefail

SELF=$(readlink -f "${BASH_SOURCE[0]}")
HERE=$(dirname "$SELF")
export KUBE_NAME=${KUBE_NAME:-kube}
export KUBE_HOME=${KUBE_HOME:-${TMPDIR:-/tmp}/circlet-kubernetes}
KUBE_NODES=${KUBE_NODES:-6}
KUBE_VERSION=${KUBE_VERSION:-1.34}
# What each node claims to have, so that pods with production's requests are scheduled.
NODE_CPUS=8
# A machine's weight in the scheduler, as a multiple of the default. If other tests starve a storage pod while
# another one is down, requests fail.
CPU_PRIORITY=4

TOOLS=$KUBE_HOME/tools
STATE=$KUBE_HOME/$KUBE_NAME
PKI=$STATE/pki
export PATH=$TOOLS/conda/bin:$TOOLS/debian/usr/bin:$TOOLS/debian/usr/sbin:$PATH:/usr/sbin:/sbin

# These addresses exist only inside the cluster's own network namespaces.
LAN=10.240.0 # .1 is the control plane, and .(10+i) is node i
PODS=10.244  # node i has $PODS.i.0/24
SERVICES=10.96.0.0/16
API=https://$LAN.1:6443
ZONES=(zone-a zone-b zone-c)
CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
V2_CONTROLLERS=(cpu cpuset memory pids)
PAUSE=localhost/pause:1

say() { echo "cluster.sh: $*" >&2; }
die() { say "$*"; exit 1; }
netns() { echo "$KUBE_NAME-$1"; }
nodes() { (cd "$STATE" && ls -dv node-*); }
in_net() { nsenter --net="/run/netns/$(netns "$1")" "${@:2}"; }

# wait_for SECONDS WHAT COMMAND...
wait_for() {
  local end=$((SECONDS + $1))
  until "${@:3}" >/dev/null 2>&1; do
    ((SECONDS < end)) || die "no $2 after $1 s; the logs are in $STATE/*/log"
    sleep 0.3
  done
}

# ---- Programs

cmd_install() {
  [[ -e $TOOLS/installed-$KUBE_VERSION ]] && return
  mkdir -p "$TOOLS/debs"
  local apt=(apt-get -qq -o DPkg::Lock::Timeout=600)
  "${apt[@]}" update
  DEBIAN_FRONTEND=noninteractive "${apt[@]}" install -y --no-install-recommends \
    iproute2 nftables openssl jq procps libseccomp2 buildah >/dev/null
  # Unpacked, not installed: these would conflict with Docker's packages, or start services.
  (cd "$TOOLS/debs" && "${apt[@]}" -o APT::Sandbox::User=root download \
    containerd runc containernetworking-plugins catatonit busybox-static)
  for deb in "$TOOLS"/debs/*.deb; do dpkg-deb -x "$deb" "$TOOLS/debian"; done
  rm -rf "$TOOLS/debs" "$TOOLS/conda" "$TOOLS"/installed-*
  micromamba create -q -y -p "$TOOLS/conda" -c conda-forge \
    "kubernetes-server=$KUBE_VERSION" "kubernetes-node=$KUBE_VERSION" "kubernetes-client=$KUBE_VERSION" \
    etcd coredns >/dev/null
  touch "$TOOLS/installed-$KUBE_VERSION"
}

# ---- Machines. Each is a process tree with its own PID, mount, UTS, IPC, cgroup and network namespaces.

# Prints the PID of a machine's init if it runs. The start time guards against a reused PID.
init_of() {
  local pid started
  read -r pid started 2>/dev/null <"$STATE/$1/init" || return 1
  [[ $(cut -d' ' -f22 "/proc/$pid/stat" 2>/dev/null) == "$started" ]] && echo "$pid"
}

has_cgroup_v2() { [[ -e /sys/fs/cgroup/cgroup.controllers ]]; }

# With cgroup v1, a machine's cgroups are children of the caller's, so the caller's limits still apply. With v2, only
# the root can have both processes and children with controllers, so they are children of the root.
make_cgroups() {
  local controller parent dir
  if has_cgroup_v2; then
    dir=/sys/fs/cgroup/$(netns "$1")
    mkdir -p "$dir"
    echo "$dir" >"$STATE/$1/cgroups"
    echo $((100 * CPU_PRIORITY)) >"$dir/cpu.weight"
    return
  fi
  for controller in "${CONTROLLERS[@]}"; do
    parent=$(awk -F: -v c="$controller" '$2 ~ "(^|,|=)" c "(,|$)" { print $3 }' /proc/self/cgroup)
    dir=/sys/fs/cgroup/$controller${parent%/}/$(netns "$1")
    echo "$dir" >>"$STATE/$1/cgroups"
    mkdir -p "$dir"
    [[ $controller != cpu ]] || echo $((1024 * CPU_PRIORITY)) >"$dir/cpu.shares"
    if [[ $controller == cpuset ]]; then
      cat "$dir/../cpuset.cpus" >"$dir/cpuset.cpus"
      cat "$dir/../cpuset.mems" >"$dir/cpuset.mems"
    fi
  done
}

# Moves a machine's processes into a leaf, so that its kubelet can use the controllers. Fails if one forked meanwhile.
delegate_cgroup() {
  local pid
  mkdir -p "$1/init"
  for pid in $(<"$1/cgroup.procs"); do echo "$pid" >"$1/init/cgroup.procs"; done
  echo "${V2_CONTROLLERS[*]/#/+}" >"$1/cgroup.subtree_control"
}

mount_sys() {
  local controller
  if has_cgroup_v2; then
    mount -t sysfs sysfs /sys
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    wait_for 30 "cgroup controllers" grep -qw memory /sys/fs/cgroup/cgroup.subtree_control
    return
  fi
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controller in "${CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "${controller/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$controller"
  done
}

power_on() {
  local dir=$STATE/$1 outer pid
  init_of "$1" >/dev/null && die "$1 is running"
  mkdir -p "$dir"/{lib,log}
  make_cgroups "$1"
  (
    while read -r cgroup; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done <"$dir/cgroups"
    # No proxy settings or other variables of the caller reach the cluster.
    exec env -i PATH="$PATH" KUBE_NAME="$KUBE_NAME" KUBE_HOME="$KUBE_HOME" \
      setsid nsenter --net="/run/netns/$(netns "$1")" \
      unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc \
      catatonit -- bash "$SELF" _boot "$1"
  ) </dev/null >>"$dir/log/boot.log" 2>&1 &
  outer=$!
  disown
  wait_for 10 "init of $1" pgrep -P "$outer" -x catatonit
  pid=$(pgrep -P "$outer" -x catatonit)
  echo "$pid $(cut -d' ' -f22 "/proc/$pid/stat")" >"$dir/init"
  if has_cgroup_v2; then wait_for 20 "cgroup controllers for $1" delegate_cgroup "$(<"$dir/cgroups")"; fi
}

is_off() { ! init_of "$1"; }

# The kernel ends a PID namespace with its init, and the machine's mounts and pod networks go with it.
power_off() {
  local pid cgroup
  if pid=$(init_of "$1"); then
    kill -KILL "$pid"
    wait_for 60 "end of $1" is_off "$1"
  fi
  [[ -e $STATE/$1/cgroups ]] || return 0
  while read -r cgroup; do
    [[ ! -d $cgroup ]] || wait_for 20 "removal of $cgroup" find "$cgroup" -depth -type d -delete
  done <"$STATE/$1/cgroups"
  rm -f "$STATE/$1"/{cgroups,init}
}

# Runs a program, and restarts it if it ends (at most 100 times).
supervise() {
  (for _ in {1..100}; do "$@" || true; sleep 1; done) >>"$STATE/$MACHINE/log/$(basename "$1").log" 2>&1 &
}

cmd__boot() {
  MACHINE=$1
  hostname "$MACHINE"
  if [[ $MACHINE == control ]]; then boot_control; else boot_node; fi
  wait
}

api_is_ready() { kubectl --kubeconfig "$STATE/kubeconfig" get --raw /readyz; }

boot_control() {
  local dir=$STATE/control
  supervise etcd --data-dir "$dir/lib/etcd" --unsafe-no-fsync --log-level warn
  # The feature gate copies a node's zone to its pods, which is the default from 1.35 on.
  supervise kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $LAN.1 \
    --service-cluster-ip-range $SERVICES --allow-privileged --authorization-mode Node,RBAC \
    --feature-gates PodTopologyLabelsAdmission=true \
    --enable-admission-plugins NodeRestriction --token-auth-file "$PKI/tokens.csv" \
    --client-ca-file "$PKI/ca.crt" --tls-cert-file "$PKI/api.crt" --tls-private-key-file "$PKI/api.key" \
    --kubelet-client-certificate "$PKI/api.crt" --kubelet-client-key "$PKI/api.key" \
    --kubelet-preferred-address-types InternalIP \
    --service-account-issuer https://kubernetes.default.svc.cluster.local \
    --service-account-key-file "$PKI/accounts.key" --service-account-signing-key-file "$PKI/accounts.key"
  wait_for 180 "API server" api_is_ready
  local common=(--kubeconfig "$STATE/kubeconfig" --leader-elect=false --secure-port 0)
  supervise kube-controller-manager "${common[@]}" --root-ca-file "$PKI/ca.crt" \
    --service-account-private-key-file "$PKI/accounts.key" --flex-volume-plugin-dir "$dir/lib/flex" \
    --kube-api-qps 200 --kube-api-burst 400
  supervise kube-scheduler "${common[@]}"
  supervise coredns -conf "$dir/Corefile"
  NODE_EXTRA_CA_CERTS=$PKI/ca.crt supervise node "$HERE/addons.ts" "$API" "$STATE" "$KUBE_NAME"
}

boot_node() {
  local dir=$STATE/$MACHINE setting cpu link
  # All of these mounts are private to the node's mount namespace.
  mount -t tmpfs tmpfs /run
  mount --bind "$dir/lib" /var/lib
  mount --bind "$dir/log" /var/log
  mount_sys
  # Without NUMA nodes, the kubelet counts these directories.
  [[ ! -d /sys/devices/system/node ]] || mount -t tmpfs tmpfs /sys/devices/system/node
  mount -t tmpfs tmpfs /sys/devices/system/cpu
  for ((cpu = 0; cpu < NODE_CPUS; cpu++)); do mkdir /sys/devices/system/cpu/cpu$cpu; done
  # A kubelet overwrites these settings, which belong to the whole machine. It gets copies instead.
  for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
    kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
    cat "/proc/sys/$setting" >"/run/${setting//\//.}"
    mount --bind "/run/${setting//\//.}" "/proc/sys/$setting"
  done
  mount --make-rshared /
  rm -rf /var/lib/cni # address leases from before a power cut
  # A dead pod's link lasts while its sockets have unsent data, and would keep the route from the next pod with its address.
  for link in $(ip -o link show type veth | grep -o 'veth[0-9a-f]\{8\}'); do
    ip link delete "$link" || ! ip link show "$link"
  done

  supervise containerd --config "$dir/containerd.toml"
  wait_for 60 containerd test -S /run/containerd/containerd.sock
  wait_for 180 "API server" api_is_ready
  supervise kubelet --config "$dir/kubelet.yaml" --kubeconfig "$dir/kubeconfig" --housekeeping-interval 30s \
    --node-ip "$LAN.$((10 + ${MACHINE#node-}))" --node-labels "topology.kubernetes.io/zone=$(<"$dir/zone")"
  supervise kube-proxy --kubeconfig "$STATE/kubeconfig" --proxy-mode nftables --cluster-cidr $PODS.0.0/16 \
    --conntrack-max-per-core 0 --oom-score-adj "$(</proc/self/oom_score_adj)"
}

# ---- Configuration

# kubeconfig FILE USER GROUP
kubeconfig() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,$2,$2,$3" >>"$PKI/tokens.csv"
  jq -n --arg server $API --arg ca "$PKI/ca.crt" --arg token "$token" '{
    apiVersion: "v1", kind: "Config", "current-context": "kube",
    clusters: [{name: "kube", cluster: {server: $server, "certificate-authority": $ca}}],
    users: [{name: "kube", user: {token: $token}}],
    contexts: [{name: "kube", context: {cluster: "kube", user: "kube"}}]}' >"$1"
}

configure_control() {
  mkdir -p "$PKI" "$STATE"/{control,volumes}
  chmod 700 "$STATE"
  local new=(openssl req -x509 -days 365 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256)
  {
    "${new[@]}" -subj /CN=kube-ca -keyout "$PKI/ca.key" -out "$PKI/ca.crt"
    "${new[@]}" -subj /O=system:masters/CN=kube-apiserver -keyout "$PKI/api.key" -out "$PKI/api.crt" \
      -CA "$PKI/ca.crt" -CAkey "$PKI/ca.key" -addext basicConstraints=CA:FALSE \
      -addext "subjectAltName=IP:$LAN.1,IP:${SERVICES%.*}.1,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local"
    openssl genrsa -out "$PKI/accounts.key" 2048
  } 2>"$PKI/openssl.log"
  kubeconfig "$STATE/kubeconfig" admin system:masters
  # The usual TTL and cache, so an answer can be 30 s stale. There is no upstream resolver.
  cat >"$STATE/control/Corefile" <<EOT
.:53 {
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $STATE/kubeconfig
    pods insecure
    ttl 30
  }
  cache 30
}
EOT
}

configure_node() {
  local dir=$STATE/node-$1
  mkdir -p "$dir/cni"
  echo "${ZONES[($1 - 1) % ${#ZONES[@]}]}" >"$dir/zone"
  kubeconfig "$dir/kubeconfig" "system:node:node-$1" system:nodes
  cat >"$dir/cni/pods.conflist" <<EOT
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "subnet": "$PODS.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
EOT
  cat >"$dir/containerd.toml" <<EOT
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$PAUSE"
  # Without CAP_SYS_RESOURCE, a process cannot lower its OOM score.
  restrict_oom_score_adj = true
  disable_apparmor = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "$TOOLS/debian/usr/lib/cni"
    conf_dir = "$dir/cni"
EOT
  cat >"$dir/kubelet.yaml" <<EOT
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $PKI/ca.crt}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: $(</proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
clusterDNS: [$LAN.1]
clusterDomain: cluster.local
resolvConf: ""
makeIPTablesUtilChains: false
volumePluginDir: /var/lib/kubelet/flex
# A collected image could not be pulled again, and the disk is shared with everything else.
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
evictionHard: {memory.available: 50Mi}
EOT
}

# The control plane's namespace is also the switch. No namespace has a default route or a link to the machine.
make_network() {
  local hub i j ns
  hub=$(netns control)
  for ns in control $(nodes); do
    ip netns add "$(netns "$ns")"
    touch "$STATE/$ns/has-netns"
    in_net "$ns" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.default.disable_ipv6=1
    ip -n "$(netns "$ns")" link set lo up
  done
  in_net control sysctl -qew net.bridge.bridge-nf-call-iptables=0
  ip -n "$hub" link add lan up type bridge
  ip -n "$hub" address add $LAN.1/24 dev lan
  for ((i = 1; i <= KUBE_NODES; i++)); do
    ns=$(netns "node-$i")
    ip -n "$hub" link add "node-$i" up master lan type veth peer eth0 netns "$ns"
    ip -n "$ns" address add "$LAN.$((10 + i))/24" dev eth0
    ip -n "$ns" link set eth0 up
    ip -n "$ns" route add $SERVICES dev eth0
    ip -n "$hub" route add "$PODS.$i.0/24" via "$LAN.$((10 + i))"
    for ((j = 1; j <= KUBE_NODES; j++)); do
      ((i == j)) || ip -n "$ns" route add "$PODS.$j.0/24" via "$LAN.$((10 + j))"
    done
  done
  # "run" reaches Services through the first node's kube-proxy.
  ip -n "$hub" route add $SERVICES via $LAN.11
}

make_storage_classes() {
  local class
  for class in zonal local shared; do
    jq -n --arg name $class '{
      apiVersion: "storage.k8s.io/v1", kind: "StorageClass", provisioner: "kube.test/directory",
      metadata: {name: $name, annotations: {"storageclass.kubernetes.io/is-default-class": "\($name == "zonal")"}},
      allowVolumeExpansion: true,
      volumeBindingMode: (if $name == "shared" then "Immediate" else "WaitForFirstConsumer" end)}'
  done | cmd_kubectl apply -f - >/dev/null
}

nodes_are_ready() {
  cmd_kubectl get nodes -o json | jq -e --argjson n "$KUBE_NODES" \
    '[.items[] | select(.spec.taints == null) | .status.conditions[] | select(.type == "Ready" and .status == "True")] | length == $n'
}

# ---- Images

# import_images SOCKET FILE... The archives are merged first, because the base layer is most of each.
import_images() {
  local file merged=$STATE/merged
  mkdir -p "$merged"
  for file in "${@:2}"; do tar -xf "$file" -C "$merged" --skip-old-files; done
  for file in "${@:2}"; do tar -xOf "$file" manifest.json; done | jq -s add >"$merged.json"
  mv "$merged.json" "$merged/manifest.json"
  tar -cC "$merged" . | ctr --address "$1" -n k8s.io images import - >/dev/null
  rm -r "$merged"
}

# Unpacks the images once, on the control plane. Each node gets hard links to the layers, which nothing writes to,
# and its own copy of containerd's databases.
share_images() {
  local store=$STATE/control/lib/containerd socket=$STATE/control/containerd.sock node
  printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >"$store.toml"
  cmd_on control containerd --config "$store.toml" --root "$store" --state "$store-run" --address "$socket" \
    >>"$STATE/control/log/containerd.log" 2>&1 &
  wait_for 60 containerd test -S "$socket"
  import_images "$socket" "$@"
  cmd_on control pkill -x containerd
  wait $!
  for node in $(nodes); do
    mkdir -p "$STATE/$node/lib"
    cp -al "$store" "$STATE/$node/lib"
    (cd "$store" && cp --parents --remove-destination ./*/*.db "$STATE/$node/lib/containerd")
  done
}

# Gives the nodes of a running cluster the archives that they lack.
add_images() {
  local file node
  for file; do
    ! grep -qxF "$file" "$STATE/archives" || continue
    for node in $(nodes); do cmd_on "$node" ctr -n k8s.io images import - <"$file" >/dev/null; done
    echo "$file" >>"$STATE/archives"
  done
}

# ---- Commands

# Fails, with the reason, if this machine cannot run the cluster.
cmd_check() {
  ((EUID == 0)) || die "the cluster needs root"
  local controller
  for controller in "${V2_CONTROLLERS[@]}"; do
    [[ -d /sys/fs/cgroup/$controller ]] || grep -qsw "$controller" /sys/fs/cgroup/cgroup.subtree_control ||
      die "the cluster needs $controller in /sys/fs/cgroup/cgroup.subtree_control (in a container, use --cgroupns=host)"
  done
  unshare --mount --net --pid --fork true || die "the cluster needs the right to create namespaces"
  [[ -e $TOOLS/installed-$KUBE_VERSION ]] || hash apt-get micromamba || die "the cluster needs apt-get and micromamba"
  [[ $KUBE_HOME == /* && ! $KUBE_HOME/ =~ ^/(run|var/lib|var/log)/ ]] ||
    die "KUBE_HOME must be an absolute path outside /run, /var/lib and /var/log"
}

# Keeps a cluster that is running, and removes the remains of any other.
cmd_up() {
  if nodes_are_ready >/dev/null 2>&1; then
    add_images "$@"
    return
  fi
  cmd_down
  local began=$SECONDS i
  # In memory, because containerd and all volumes would share one disk, and wait for each other's syncs.
  mkdir -p "$STATE"
  mount -t tmpfs tmpfs "$STATE"
  configure_control
  for ((i = 1; i <= KUBE_NODES; i++)); do configure_node $i; done
  make_network
  power_on control
  share_images "$KUBE_HOME/images/pause.tar" "$@"
  printf '%s\n' "$@" >"$STATE/archives"
  for i in $(nodes); do power_on "$i"; done
  wait_for 180 "API server" cmd_kubectl get --raw /readyz
  make_storage_classes
  wait_for 180 "ready nodes" nodes_are_ready
  wait_for 60 "default service account" cmd_kubectl get serviceaccount default
  say "$KUBE_NODES nodes are ready after $((SECONDS - began)) s"
}

cmd_down() {
  [[ -d $STATE ]] || return 0
  local machine
  for machine in $(nodes 2>/dev/null) control; do
    power_off "$machine"
    if [[ -e $STATE/$machine/has-netns ]]; then
      ip netns delete "$(netns "$machine")"
      rm "$STATE/$machine/has-netns"
    fi
  done
  ! mountpoint -q "$STATE" || umount --lazy "$STATE"
  rm -rf --one-file-system "$STATE"
}

cmd_run() {
  KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache exec nsenter --net="/run/netns/$(netns control)" "$@"
}

cmd_kubectl() { KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache in_net control kubectl "$@"; }

cmd_on() {
  local pid
  pid=$(init_of "$1") || die "$1 is not running"
  nsenter --target "$pid" --mount --net --pid --uts --ipc "${@:2}"
}

# A power cut. The cable goes first, so that peers see silence and no closed connections.
cmd_stop_node() {
  ip -n "$(netns control)" link set "$1" nomaster
  power_off "$1"
}

cmd_start_node() {
  ip -n "$(netns control)" link set "$1" master lan
  power_on "$1"
}

# Prints the bytes of all packets between pods of different zones, since the first call.
cmd_zone_bytes() {
  local node other far
  for node in $(nodes); do
    if ! in_net "$node" nft list table ip zones >/dev/null 2>&1; then
      far=$(for other in $(nodes); do
        cmp -s "$STATE/$node/zone" "$STATE/$other/zone" || echo "$PODS.${other#node-}.0/24"
      done | paste -sd,)
      in_net "$node" nft "add table ip zones; add chain ip zones out { type filter hook forward priority 0; };
        add rule ip zones out ip saddr $PODS.0.0/16 ip daddr { $far } counter"
    fi
    in_net "$node" nft --json list table ip zones
  done | jq -s '[.. | .counter?.bytes? // empty] | add'
}

command=cmd_${1:-}
command=${command//-/_}
declare -F "$command" >/dev/null || die "usage: cluster.sh check | install | up [IMAGE-ARCHIVE...] | down |
  kubectl ARGS... | run COMMAND... | on NODE COMMAND... | stop-node NODE | start-node NODE | zone-bytes"
"$command" "${@:2}"
exit
