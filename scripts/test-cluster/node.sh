#!/usr/bin/env bash
# The first process in the namespaces of test-cluster.sh. It starts the cluster, and runs the command:
#
#   node.sh NAME DIR 4|6 [IMAGE]... -- COMMAND...
set -euo pipefail
if [[ $$ -ne 1 ]]; then
    echo "This script changes mounts and the network, so only scripts/test-cluster.sh may run it." >&2
    exit 2
fi
parts=$(dirname "${BASH_SOURCE[0]}")
source "$parts/control-groups.sh"
name=$1 dir=$2 family=$3 images=()
shift 3
while [[ $1 != -- ]]; do
    images+=("$1")
    shift
done
shift

readonly state=$dir/cluster node=node-1 volumes=20 start_timeout_s=300
if [[ $family == 4 ]]; then
    node_ip=10.200.0.1 node_host=10.200.0.1 any=0.0.0.0
    pods=10.244.0.0/24 services=10.96.0.0/16 api_ip=10.96.0.1 dns_ip=10.96.0.10
else
    node_ip=fd00:200::1 node_host='[fd00:200::1]' any=::
    pods=fd00:244::/64 services=fd00:96::/112 api_ip=fd00:96::1 dns_ip=fd00:96::a
fi
export KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/kubectl CONTAINERD_NAMESPACE=k8s.io
export CONTAINERD_ADDRESS=/run/containerd/containerd.sock
# No proxy can be reached from the cluster's network namespace, so the proxy variables are unset.
readonly proxies=(http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY)
unset "${proxies[@]}"
declare -A components

fail() { # fail MESSAGE LOG
    echo "test-cluster: $1. The end of $dir/logs/$2.log:" >&2
    tail -n 15 "/var/log/$2.log" >&2
    exit 1
}

start() { # start PROGRAM ARGUMENT...
    "$@" </dev/null &>"/var/log/$1.log" &
    components[$1]=$!
    disown
}

wait_until() { # wait_until CONDITION LOG COMMAND...
    local component
    until "${@:3}" &>>/var/log/start.log; do
        for component in "${!components[@]}"; do
            [[ -d /proc/${components[$component]} ]] || fail "$component has ended" "$component"
        done
        ((SECONDS < start_timeout_s)) || fail "$start_timeout_s s have passed before $1" "$2"
        sleep 0.5
    done
}

# Copies a file from beside this script, and fills in each @VARIABLE@.
render() { # render FILE
    local text variable
    text=$(<"$parts/$1")
    for variable in state node_host any pods dns_ip; do text=${text//@$variable@/"${!variable}"}; done
    echo "$text" >"$state/$1"
}

isolate_files() {
    local setting file
    mount_sys
    mount -t proc proc /proc
    mkdir "$state"/{lib,sysctl}
    mount -t tmpfs -o mode=755 tmpfs /run
    mount --bind "$state/lib" /var/lib
    mount --bind "$dir/logs" /var/log

    # Only the network's sysctls belong to a namespace, so all others are made read-only. The kubelet requires certain
    # values for six of those, so files with these values are mounted over them.
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$state/sysctl/${setting//[\/=]/_}
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done

    printf 'nameserver %s\nsearch monitoring.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:3\n' \
        "$dns_ip" >"$state/resolv.conf"
    # With systemd-resolved, /etc/resolv.conf is a link into /run, which is empty now. The link's target is then
    # created, so that a file can be mounted over it.
    file=$(realpath --canonicalize-missing /etc/resolv.conf)
    [[ $file != /run/* ]] || install -D /dev/null "$file"
    mount --bind "$state/resolv.conf" "$file"
    # Pods with mountPropagation need shared mounts. All mounts were made private before, so no mount propagates to the
    # host.
    mount --make-rshared /
}

create_network() {
    busybox hostname "$node"
    if [[ $family == 4 ]]; then
        echo 1 >/proc/sys/net/ipv4/ip_forward
    else
        echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        # Turn off IPv6's duplicate address detection, which would delay the start of each pod.
        echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
    fi
    ip link set lo up
    ip link add eth0 up type bridge
    ip address add "$node_ip" dev eth0
    # The addresses of services need a route. Without one, a connection fails before the rules of kube-proxy see it.
    ip route add "$services" dev eth0 src "$node_ip"
}

create_certificates() {
    local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365)
    local signed=("${new[@]}" -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE)
    "${new[@]}" -subj /CN=kubernetes -keyout ca.key -out ca.crt
    "${signed[@]}" -subj /O=system:masters/CN=admin -keyout admin.key -out admin.crt
    "${signed[@]}" -subj /CN=kube-apiserver -keyout apiserver.key -out apiserver.crt -addext \
        "subjectAltName=IP:$node_ip,IP:$api_ip,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local"
    openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
}

start_control_plane() {
    local client=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
    # The data is in memory, so that etcd waits for no disk.
    start etcd --data-dir /run/etcd
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address "$any" --advertise-address "$node_ip" \
        --service-cluster-ip-range "$services" --authorization-mode RBAC --allow-privileged --client-ca-file ca.crt \
        --tls-cert-file apiserver.crt --tls-private-key-file apiserver.key \
        --kubelet-client-certificate admin.crt --kubelet-client-key admin.key --kubelet-preferred-address-types InternalIP \
        --service-account-issuer https://kubernetes.default.svc.cluster.local \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
        --feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true
    import_images
    wait_until "the API server was ready" kube-apiserver kubectl get --raw /readyz
    start kube-controller-manager "${client[@]}" --root-ca-file ca.crt --service-account-private-key-file accounts.key \
        --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins
    start kube-scheduler "${client[@]}"
}

# Imports the directory as the image localhost/NAME. Kubernetes would try to pull an image with the tag `latest`, so the
# image also gets the tag `1`.
import_directory() { # import_directory NAME CONFIG
    local layer architecture
    architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    tar --create --file layer.tar --directory "$1" .
    layer=$(openssl dgst -sha256 -r layer.tar)
    echo "{\"architecture\": \"$architecture\", \"os\": \"linux\", \"config\": $2,
        \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"sha256:${layer%% *}\"]}}" >config.json
    echo "[{\"Config\": \"config.json\", \"Layers\": [\"layer.tar\"],
        \"RepoTags\": [\"localhost/$1:1\", \"localhost/$1:latest\"]}]" >manifest.json
    tar --create manifest.json config.json layer.tar | ctr images import - &>>/var/log/start.log ||
        fail "the image of $1 can't be imported" start
    rm -r "$1" manifest.json config.json layer.tar
}

# Copies a program, and its libraries if it has any, into the directory of the same name.
copy_program() { # copy_program NAME
    local path library
    path=$(command -v "$1")
    install -D "$path" "$1/bin/$1"
    for library in $(ldd "$path" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "$1$library"; done
}

import_images() {
    local applet image
    wait_until "containerd was ready" containerd test -S "$CONTAINERD_ADDRESS"
    copy_program busybox
    mkdir -m 1777 busybox/tmp
    for applet in $(busybox --list); do [[ $applet == busybox ]] || ln -s busybox "busybox/bin/$applet"; done
    import_directory busybox '{"Env": ["PATH=/bin"], "Cmd": ["/bin/sleep", "2147483647"]}'
    copy_program coredns
    import_directory coredns '{"Entrypoint": ["/bin/coredns"]}'
    for image in "${images[@]}"; do
        ctr images import "$image" &>>/var/log/start.log || fail "$image can't be imported" start
    done
}

# Prints the PersistentVolumes. A released volume is never bound again, so each new claim gets an empty directory.
local_volumes() {
    local number
    for ((number = 1; number <= volumes; number++)); do
        mkdir -p "/var/lib/volumes/$number"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$number}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/lib/volumes/$number}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$node]}]}]
END
    done
}

start_node() {
    start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$node_ip"
    # The limits of conntrack apply to the whole host. With the value 0, kube-proxy doesn't change them.
    start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode iptables --cluster-cidr "$pods" --bind-address "$node_ip" \
        --oom-score-adj 0 --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# The host's /proc is still mounted, so this reads the pid as the host sees it, which --enter needs.
read -r pid _ </proc/self/stat
echo "$name $pid" >"$state/process"
umask 022
cd "$state"
isolate_files
create_network
create_certificates 2>>/var/log/start.log
for file in kubeconfig containerd.toml network.conflist kubelet.yaml objects.yaml; do render "$file"; done
install -D network.conflist /run/cni/network.conflist
start containerd --config containerd.toml
start_control_plane
local_volumes >>objects.yaml
kubectl create --validate=false --filename objects.yaml &>>/var/log/start.log || fail "the objects were refused" start
start_node
wait_until "CoreDNS was ready" kubelet kubectl --namespace kube-system rollout status deployment/coredns --timeout 10s
wait_until "the Node had its capacity" kubelet kubectl wait "node/$node" --for 'jsonpath={.status.allocatable.cpu}=8' --timeout 10s
wait_until "names were resolved" kube-proxy env RES_OPTIONS='timeout:1 attempts:1' getent hosts kubernetes.default.svc.cluster.local.
wait_until "the namespace had its account" kube-controller-manager kubectl get serviceaccount/default

{
    declare -px | grep -E '^declare -x (PATH|KUBECONFIG|KUBECACHEDIR|CONTAINERD_NAMESPACE|CONTAINERD_ADDRESS)=' | sed 's/^declare -x/export/'
    echo "unset ${proxies[*]}"
} >environment.new
mv environment.new environment
cd "$dir"
# The command isn't run with `exec`, because this shell is the first process of the namespace and has to reap orphans.
"$@" || exit
