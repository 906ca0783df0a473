#!/usr/bin/env bash
# node.sh NUMBER COUNT   is a Kubernetes node, as a privileged container. Node 0 also runs the control plane and the name server.
# Node N has the address 172.30.0.1N, and its pods 10.244.N.0/24. /cluster has the credentials and the images.
set -euo pipefail
number=$1
count=$2
control=172.30.0.10
client=--kubeconfig=/cluster/kubeconfig

"${0%/*}/protect_kernel.sh"
mount -o remount,bind,ro /sys
mount --make-rshared /
# The kubelet insists on reading the kernel's log, and on changing these settings. It gets files of this container instead.
ln -sf null /dev/kmsg
for name in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} kernel/keys/root_max{keys,bytes}; do
  cat "/proc/sys/$name" >"/run/${name##*/}"
  mount --bind "/run/${name##*/}" "/proc/sys/$name"
done
sysctl() { echo "$2" >"/proc/sys/net/$1"; }
sysctl ipv4/ip_forward 1
sysctl bridge/bridge-nf-call-iptables 1
for ((other = 0; other < count; other++)); do
  [ $other = "$number" ] || ip route add "10.244.$other.0/24" via "172.30.0.1$other"
done

start() { "$@" >>"/cluster/$HOSTNAME.$1.log" 2>&1 & }

if [ "$number" = 0 ]; then
  start etcd --data-dir=/var/lib/etcd --unsafe-no-fsync --log-level=error
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --service-cluster-ip-range=10.96.0.0/16 \
    --tls-cert-file=/cluster/node/tls.crt --tls-private-key-file=/cluster/node/tls.key --token-auth-file=/cluster/tokens \
    --service-account-issuer=kv --service-account-key-file=/cluster/node/tls.crt \
    --service-account-signing-key-file=/cluster/node/tls.key --kubelet-preferred-address-types=InternalIP
  until kubectl $client get --raw /readyz >/dev/null 2>&1; do sleep 1; done
  start kube-controller-manager $client --leader-elect=false --service-account-private-key-file=/cluster/node/tls.key
  start kube-scheduler $client --leader-elect=false
  # As kubeadm sets it up: an answer is cached for 30 s.
  printf '. {\n bind %s\n kubernetes cluster.local {\n  kubeconfig /cluster/kubeconfig\n  ttl 30\n }\n cache 30\n}\n' $control >/etc/Corefile
  start coredns -conf /etc/Corefile
fi

mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/pods.conflist <<END
{
  "cniVersion": "1.0.0",
  "name": "pods",
  "plugins": [{
    "type": "ptp",
    "ipam": { "type": "host-local", "subnet": "10.244.$number.0/24", "routes": [{ "dst": "0.0.0.0/0" }] }
  }]
}
END
cat >/etc/containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  disable_apparmor = true
  restrict_oom_score_adj = true
  sandbox_image = "kv-test-pause:latest"
  cni.bin_dir = "/usr/lib/cni"
END
cat >/etc/kubelet.yaml <<END
kind: KubeletConfiguration
apiVersion: kubelet.config.k8s.io/v1beta1
clusterDomain: cluster.local
clusterDNS: [$control]
resolvConf: ""
failSwapOn: false
failCgroupV1: false
imageGCHighThresholdPercent: 100
evictionHard: { nodefs.available: 0% }
authorization: { mode: AlwaysAllow }
authentication: { webhook: { enabled: false }, anonymous: { enabled: true } }
END
start containerd --config /etc/containerd.toml
until ctr version >/dev/null 2>&1; do sleep 1; done
[ -e /var/lib/imported ] || ctr --namespace k8s.io images import /cluster/images.tar
touch /var/lib/imported
start kubelet $client --config=/etc/kubelet.yaml --housekeeping-interval=1m
start kube-proxy $client --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
wait
