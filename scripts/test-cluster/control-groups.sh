# The control groups of test-cluster.sh. The cluster sees them as the roots, so the kubelet changes no other group.

has_control_groups_v2() {
    [[ -e /sys/fs/cgroup/cgroup.controllers ]]
}

# Prints the controllers and the process's group for each cgroup v1 hierarchy that the process is in.
hierarchies_of() { # hierarchies_of PID
    local id controllers path
    while IFS=: read -r id controllers path; do
        [[ $id == 0 || ! -d /sys/fs/cgroup/${controllers#name=} ]] || echo "$controllers ${path%/}"
    done <"/proc/$1/cgroup"
}

control_group_paths() { # control_group_paths NAME
    local controller controllers path
    if has_control_groups_v2; then
        # Only the root group may have both processes and child groups with controllers. So the new group is created
        # under the root, and not under the current group.
        for controller in cpu cpuset memory pids; do
            grep -qw "$controller" /sys/fs/cgroup/cgroup.subtree_control ||
                fail "the kubelet needs the controller $controller. Enable it in /sys/fs/cgroup/cgroup.subtree_control."
        done
        echo "/sys/fs/cgroup/$1"
    else
        [[ -d /sys/fs/cgroup/memory ]] || fail "the kubelet needs control groups, and /sys/fs/cgroup has none."
        hierarchies_of $$ | while read -r controllers path; do
            echo "/sys/fs/cgroup/${controllers#name=}$path/$1"
        done
    fi
}

create_control_groups() { # create_control_groups PATH...
    local group file
    for group; do
        mkdir "$group" || fail "can't create a control group. In a container, run this with privileges."
        # In cgroups v1, a cpuset accepts no process until it has CPUs and memory nodes.
        for file in cpuset.cpus cpuset.mems; do
            has_control_groups_v2 || [[ ! -e $group/$file ]] || cat "$group/../$file" >"$group/$file"
        done
    done
}

join_control_groups_of() { # join_control_groups_of PID
    local controllers path
    if has_control_groups_v2; then
        echo $$ >"/sys/fs/cgroup$(sed -n 's/^0:://p' "/proc/$1/cgroup")/cgroup.procs"
    else
        hierarchies_of "$1" | while read -r controllers path; do
            echo $$ >"/sys/fs/cgroup/${controllers#name=}$path/cgroup.procs"
        done
    fi
}

# Replaces /sys with one that shows the network and the control groups of the current namespaces.
mount_sys() {
    local hierarchies controllers controller
    if has_control_groups_v2; then
        mount -t sysfs sysfs /sys
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        # A group must have no processes before its children can have controllers, so this process moves into a child
        # group.
        mkdir /sys/fs/cgroup/init
        echo $$ >/sys/fs/cgroup/init/cgroup.procs
        for controller in $(</sys/fs/cgroup/cgroup.controllers); do
            echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
        done
        return
    fi
    hierarchies=$(hierarchies_of self)
    mount -t sysfs sysfs /sys
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    while read -r controllers _; do
        mkdir "/sys/fs/cgroup/${controllers#name=}"
        mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
        [[ $controllers == *,* ]] || continue
        for controller in ${controllers//,/ }; do ln -s "$controllers" "/sys/fs/cgroup/$controller"; done
    done <<<"$hierarchies"
}

# A group can be removed only when its killed processes have ended.
remove_control_groups() { # remove_control_groups PATH...
    local group deadline=$((SECONDS + 60))
    for group; do
        until [[ ! -d $group ]] || find "$group" -depth -type d -delete; do
            ((SECONDS < deadline)) || return 1
            sleep 0.1
        done
    done
}
