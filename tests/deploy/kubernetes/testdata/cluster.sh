#!/usr/bin/env bash
# cluster.sh COMMAND… starts Kubernetes with one machine, and runs a command. The logs are in /var/log.
set -euo pipefail
((PPID == 1)) || { echo 'run this under isolate.sh' >&2; exit 1; }
mkdir -p /run/cluster/{cni,pause}
pushd /run/cluster >/dev/null
export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache BARNABAS_TEST_KUBERNETES=1

start() { GOGC=400 "$@" >"/var/log/$1.log" 2>&1 & }
await() {
	for _ in {1..180}; do "$@" >/dev/null 2>&1 && return; sleep 1; done
	tail /var/log/*.log
	"$@"
}

token=$(openssl rand -hex 16)
echo "$token,test,1,system:masters" >tokens.csv
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:10.1.0.1 -keyout api.key -out api.crt 2>/dev/null
cat >kubeconfig <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://10.1.0.1:6443", certificate-authority: $PWD/api.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
END
cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.2.0.0/16"}}]}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.1.0.1]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
volumePluginDir: $PWD/plugins
syncFrequency: 10s
END
# DNS caches, except in the namespace "uncached". All names in kafka.test lead to the machine.
cat >Corefile <<END
(cluster) {
  bind 10.1.0.1
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
}
uncached.svc.cluster.local {
  import cluster
}
. {
  import cluster
  cache 30
  template IN A kafka.test {
    answer "{{ .Name }} 30 IN A 10.1.0.1"
  }
  template IN AAAA kafka.test
}
END

start etcd --data-dir etcd
start containerd --config containerd.toml
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.1.0.1 --service-cluster-ip-range=10.96.0.0/16 \
	--tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --enable-priority-and-fairness=false \
	--service-account-issuer=test --service-account-key-file=api.key --service-account-signing-key-file=api.key \
	--disable-admission-plugins=TaintNodesByCondition --feature-gates=PodTopologyLabelsAdmission=true,SizeBasedListCostEstimate=false

# Each pod's namespaces are held by a container of this image.
tar -cf pause/layer.tar -C /bin busybox
cat >pause/config.json <<END
{"architecture": "amd64", "os": "linux", "config": {"Entrypoint": ["/busybox", "sleep", "1000000"]},
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum pause/layer.tar | cut -c-64)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["pause:test"], "Layers": ["layer.tar"]}]' >pause/manifest.json
tar -cf pause.tar -C pause layer.tar config.json manifest.json
await ctr -n k8s.io images import pause.tar

# Without a fixed hardware address, a bridge takes that of a port, and changes it as pods come and go.
ip link add pods address 02:00:00:00:00:01 type bridge
await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 --flex-volume-plugin-dir=plugins \
	--controllers=statefulset,job,disruption,endpointslice,serviceaccount,persistentvolume-binder,pvc-protection,garbagecollector
start kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
start kubelet --kubeconfig=kubeconfig --config=kubelet.yaml --node-ip=10.1.0.1 --node-labels=topology.kubernetes.io/zone=a
await kubectl wait node/machine --for=condition=Ready
start kube-proxy --kubeconfig=kubeconfig --proxy-mode=iptables --cluster-cidr=10.2.0.0/16 --oom-score-adj=0 \
	--conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
start coredns
await getent hosts kubernetes.default.svc.cluster.local
popd >/dev/null
"$@"
