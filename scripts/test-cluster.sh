#!/usr/bin/env bash
# Runs a command beside a Kubernetes cluster of one Node with a real kubelet, and exits with the command's status:
#
#   scripts/test-cluster.sh [--ipv6] [--image FILE]... DIR COMMAND...
#   scripts/test-cluster.sh --enter DIR COMMAND...      runs another command in the cluster of DIR
#
# The cluster has its own namespaces and control groups, reaches no other network, and changes no setting of the machine.
# It ends with COMMAND, or when this script is killed. It needs root, the packages of `scripts/setup.sh cluster`, and
# Kubernetes 1.34, etcd and CoreDNS on PATH.
#
# COMMAND runs in DIR, and reaches pods and Services by address and by name. Its KUBECONFIG is the administrator's, with
# the namespace `monitoring`. Each FILE is a docker-archive, and `ctr images import FILE` adds one later. The image
# localhost/busybox:1 has a shell. The Node is node-1, and DIR/logs is its /var/log, with the logs of all components.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
parts=$(dirname "$(realpath "${BASH_SOURCE[0]}")")/test-cluster
source "$parts/control-groups.sh"

usage() {
    sed -n '4,5s/^# *//p' "${BASH_SOURCE[0]}" >&2
    exit 2
}

fail() {
    echo "test-cluster: $*" >&2
    exit 1
}

check_programs() {
    local program
    for program in containerd ctr runc /usr/lib/cni/ptp iptables busybox ip openssl unshare nsenter setpriv; do
        command -v "$program" >/dev/null || fail "$program is missing. Run scripts/setup.sh cluster."
    done
    for program in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kubectl coredns; do
        command -v "$program" >/dev/null ||
            fail "$program is not on PATH. conda-forge has it: install kubernetes-server, kubernetes-client, etcd and coredns."
    done
}

enter() {
    local name pid
    # The pid may have been reused by another process, so check that the process is in the cluster's control group.
    [[ -s $dir/cluster/process && -e $dir/cluster/environment ]] && read -r name pid <"$dir/cluster/process" &&
        grep -qs "/$name" "/proc/$pid/cgroup" || fail "no cluster is ready in $dir."
    join_control_groups_of "$pid"
    source "$dir/cluster/environment"
    exec nsenter --target "$pid" --net --mount --pid --uts --ipc --cgroup env --chdir "$dir" "$@"
}

run() {
    local name=quorate-test-cluster-$$-$RANDOM groups alive cleaner status=0
    check_programs
    case $dir/ in
        /run/* | /var/lib/* | /var/log/*) fail "the cluster has its own /run, /var/lib and /var/log. Choose another directory than $dir." ;;
    esac
    [[ ! -e $dir/cluster ]] || fail "$dir has had a cluster already. Delete it, or choose another directory."
    groups=$(control_group_paths "$name")
    mapfile -t groups <<<"$groups"
    mkdir -p "$dir/logs" "$dir/cluster"
    chmod 700 "$dir/cluster"

    # The cleaner runs in a session of its own and waits for a pipe to close. So it removes the control groups even if
    # this script is killed with SIGKILL.
    exec {alive}> >(exec setsid bash -c 'source "$0"; read -r; remove_control_groups "$@"' \
        "$parts/control-groups.sh" "${groups[@]}" >"$dir/logs/cleaner.log" 2>&1)
    cleaner=$!
    create_control_groups "${groups[@]}"
    # When the first process of a PID namespace ends, the kernel kills all others. Only that first process joins the
    # control groups, because cgroups v2 allows no process to stay in the root of the cluster's groups.
    local join='while read -r group; do echo $$ >"$group/cgroup.procs"; done <"$0"; exec unshare --cgroup "$@"'
    printf '%s\n' "${groups[@]}" >"$dir/cluster/control-groups"
    env --default-signal=INT,QUIT setpriv --pdeathsig KILL \
        unshare --net --mount --pid --uts --ipc --fork --kill-child --propagation private \
        bash -ec "$join" "$dir/cluster/control-groups" \
        "$parts/node.sh" "$name" "$dir" "$family" "${images[@]}" -- "$@" <&0 {alive}>&- &
    wait $! || status=$?
    exec {alive}>&-
    wait "$cleaner" || echo "test-cluster: control groups are left; see $dir/logs/cleaner.log." >&2
    exit "$status"
}

action=run family=4 images=()
while [[ ${1:-} == -* ]]; do
    case $1 in
        --enter) action=enter ;;
        --ipv6) family=6 ;;
        --image)
            [[ $# -ge 2 ]] || usage
            [[ -f $2 ]] || fail "the image $2 is not a file. Make one with: buildah push IMAGE docker-archive:FILE:IMAGE"
            images+=("$(realpath "$2")")
            shift
            ;;
        *) usage ;;
    esac
    shift
done
[[ $# -ge 2 ]] || usage
[[ $action == run || ($family == 4 && ${#images[@]} -eq 0) ]] || usage
[[ $EUID -eq 0 ]] || fail "a kubelet needs root. Run this as root."
dir=$(realpath --canonicalize-missing "$1")
shift
"$action" "$@"
