#!/bin/bash
# Usage: node.sh COMMAND... Starts a Kubernetes cluster of one node in Linux namespaces of its own,
# runs the command in them, and removes everything again. It needs root, and cgroup v1.
#
# The node has no route to the machine's network. kubectl, the Kubernetes programs, etcd and coredns
# must be on the PATH. images.sh names the variables that it needs.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
node=10.240.0.1
pod_range=10.244.0.0/22
service_range=10.96.0.0/16
export PATH=$PATH:/usr/sbin

# await SECONDS COMMAND... repeats the command until it succeeds.
await() {
	local until=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		if [ $SECONDS -ge $until ]; then
			echo "the node has not started: this still fails: $*" >&2
			tail -n 5 "$LAB"/log/*.log >&2
			return 1
		fi
		sleep 1
	done
}

# daemon PROGRAM ARGUMENT... starts a program, which ends with the namespace.
daemon() {
	"$@" >"$LAB/log/$1.log" 2>&1 </dev/null &
}

# In each hierarchy, the node gets a child of the caller's cgroup, so the caller's limits still apply.
make_cgroups() {
	local name path dir
	while IFS=: read -r _ name path; do
		name=${name#name=}
		name=${name:-unified}
		[ -d "/sys/fs/cgroup/$name" ] || continue
		dir=/sys/fs/cgroup/$name${path%/}/$(basename "$LAB")
		mkdir "$dir"
		echo "$name $dir" >>"$LAB/cgroups"
		if [ "$name" = cpuset ]; then
			cat "$dir/../cpuset.cpus" >"$dir/cpuset.cpus"
			cat "$dir/../cpuset.mems" >"$dir/cpuset.mems"
		fi
		if [ -e "$dir/cpu.shares" ]; then
			echo 8192 >"$dir/cpu.shares" # the weight of eight threads, for some twenty programs
		fi
	done </proc/self/cgroup
}

# Killing unshare kills the namespace's first process, and with it all others. Their mounts and
# network devices vanish with the namespaces.
remove_node() {
	local dir
	trap '' INT TERM HUP
	if [ -n "$(jobs -pr)" ]; then
		kill -KILL "$(jobs -pr)"
	fi
	while read -r _ dir; do
		await 60 find "$dir" -depth -type d -delete || true
	done <"$LAB/cgroups"
	rm -rf --one-file-system "$LAB"
}

# The node sees only its own cgroups, and writes only to directories of its own.
confine_files() {
	local name dir
	mount --make-rprivate /
	mount -n -t tmpfs tmpfs /run
	mkdir "$LAB"/{cgroup,lib,cni,volumes}
	mount -t tmpfs tmpfs "$LAB/cgroup"
	while read -r name dir; do
		mkdir "$LAB/cgroup/$name"
		mount --bind "$dir" "$LAB/cgroup/$name"
	done <"$LAB/cgroups"
	umount -R /sys
	mount -t sysfs -o ro sysfs /sys
	mount --move "$LAB/cgroup" /sys/fs/cgroup
	mount --bind "$LAB/lib" /var/lib
	mount --bind "$LAB/log" /var/log
	mount --bind /dev/null /dev/kmsg
	echo "nameserver $node" >/run/resolv.conf
	printf '127.0.0.1 localhost\n%s node\n' $node >/run/hosts
	mount --bind /run/resolv.conf /etc/resolv.conf
	mount --bind /run/hosts /etc/hosts
}

# Only the network's sysctls belong to the namespace, so the others become read-only. The kubelet
# insists on six of those, and finds private files with the values that it wants.
confine_sysctls() {
	local setting file
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		file=/run/$(basename "${setting%=*}")
		echo "${setting#*=}" >"$file"
		[ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
	done
}

make_network() {
	hostname node
	ip link set lo up
	ip link add node0 type bridge
	ip address add $node/24 dev node0
	ip link set node0 up
	ip route add $service_range dev node0
	sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
}

configure() {
	local token
	token=$(openssl rand -hex 16)
	openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=node -addext "subjectAltName=IP:$node" -keyout api.key -out api.crt 2>/dev/null
	echo "$token,admin,admin,system:masters" >tokens.csv
	cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters: [{name: node, cluster: {server: "https://$node:6443", certificate-authority: $LAB/api.crt}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: node, context: {cluster: node, user: admin}}]
current-context: node
END
	cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "$LAB/cni"
END
	cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods0", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "$pod_range", "routes": [{"dst": "$service_range"}, {"dst": "$node/32"}]}}]}
END
	cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $node
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [$node]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
volumePluginDir: /var/lib/kubelet/volume-plugins
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: $(cat /proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: "0%", nodefs.available: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
END
	# As in a usual cluster, DNS may give a pod's old address for 30 s. The tests depend on that.
	cat >Corefile <<END
cluster.local {
  bind $node
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG node
    ttl 30
  }
  cache 30
}
. {
  bind $node
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
}

# Nothing provisions volumes, so the default storage class gets enough of them beforehand.
print_volumes() {
	local i
	cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
	for i in {1..40}; do
		mkdir -p "$LAB/volumes/$i/lost+found"
		cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec:
  storageClassName: local
  capacity: {storage: 5Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $LAB/volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
	done
}

start_kubernetes() {
	daemon containerd --config containerd.toml
	daemon etcd --data-dir /run/etcd
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $node --advertise-address $node \
		--service-cluster-ip-range $service_range --tls-cert-file api.crt --tls-private-key-file api.key \
		--token-auth-file tokens.csv --authorization-mode RBAC --kubelet-preferred-address-types InternalIP \
		--service-account-key-file api.crt --service-account-signing-key-file api.key --service-account-issuer https://$node:6443
	await 120 ctr version
	"$here/images.sh"
	await 300 kubectl get --raw /readyz
	daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file api.crt \
		--service-account-private-key-file api.key --node-monitor-grace-period 5m --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins
	daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
	daemon kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip $node
	# With these zeros, kube-proxy leaves the machine's settings for connection tracking alone.
	daemon kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr $pod_range --oom-score-adj "$(cat /proc/self/oom_score_adj)" \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
	daemon coredns -conf Corefile
	print_volumes | kubectl create -f - >/dev/null
	await 300 kubectl wait --for condition=Ready node/node --timeout 1s
}

# The script calls itself as the first process of the new namespaces.
if [ "${1:-}" = --inside ] && [ $$ = 1 ]; then
	shift
	export HOME=$LAB TMPDIR=$LAB KUBECONFIG=$LAB/kubeconfig
	confine_files
	confine_sysctls
	mount --make-rshared / # The kubelet needs this. confine_files has cut the ties to the machine's mounts.
	make_network
	cd "$LAB"
	configure
	start_kubernetes
	echo "the node is ready after $SECONDS s"
	cd "$OLDPWD"
	"$@"
	exit
fi

if [ ! -d /sys/fs/cgroup/memory ]; then
	echo "the node needs cgroup v1, and this machine has no /sys/fs/cgroup/memory: boot with systemd.unified_cgroup_hierarchy=0" >&2
	exit 1
fi
LAB=$(mktemp -d -t fingerpost-node-XXXXXX)
export LAB
mkdir "$LAB/log"
touch "$LAB/cgroups"
trap remove_node EXIT
trap 'exit 1' INT TERM HUP
make_cgroups
(
	while read -r _ dir; do
		echo $BASHPID >"$dir/cgroup.procs"
	done <"$LAB/cgroups"
	exec unshare --cgroup --mount --net --pid --uts --ipc --fork --kill-child --mount-proc "$here/node.sh" --inside "$@"
) &
wait $!
