#!/usr/bin/env bash
# Prints what this machine has for a build:
#
#   scripts/machine.sh memory    the available memory in MiB, within the limits of this process's cgroups
#   scripts/machine.sh jobs      how many compilers may run at once: one for each core, as far as the memory holds them
#   scripts/machine.sh needed    the memory in MiB that one compiler needs
set -euo pipefail

# The memory of the largest compiler process of a build, with a margin.
readonly JOB_MIB=2200
# Tests give both a folder of their own.
proc=${QUORATE_PROC:-/proc}
cgroups=${QUORATE_CGROUPS:-/sys/fs/cgroup}

# Prints the limits in bytes of this process's cgroup and of those above it, in both versions of cgroups.
cgroup_limits() {
    local controllers path file
    while IFS=: read -r _ controllers path; do
        case ",$controllers," in
            ,,) file=$cgroups%s/memory.max ;;
            *,memory,*) file=$cgroups/memory%s/memory.limit_in_bytes ;;
            *) continue ;;
        esac
        while true; do
            grep -sx '[0-9]*' "${file/\%s/$path}" || true
            [[ -n $path ]] || break
            path=${path%/*}
        done
    done <"$proc/self/cgroup"
}

memory_mib() {
    local mib limit
    mib=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' "$proc/meminfo")
    for limit in $(cgroup_limits); do
        mib=$((limit >> 20 < mib ? limit >> 20 : mib))
    done
    echo "$mib"
}

jobs() {
    local cores fitting
    cores=$(nproc)
    fitting=$(($(memory_mib) / JOB_MIB))
    fitting=$((fitting < 1 ? 1 : fitting))
    echo $((fitting < cores ? fitting : cores))
}

case "${1:-}" in
    memory) memory_mib ;;
    jobs) jobs ;;
    needed) echo "$JOB_MIB" ;;
    *)
        echo "usage: scripts/machine.sh memory|jobs|needed" >&2
        exit 2
        ;;
esac
