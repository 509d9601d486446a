#!/usr/bin/env bash
# Prints what this machine has for a build:
#
#   scripts/machine.sh memory       the available memory in MiB, within the limits of this process's cgroups
#   scripts/machine.sh cores        the cores, within the CPU quotas of those cgroups
#   scripts/machine.sh compilers    how many compilers that memory holds, but at least one
#   scripts/machine.sh needed       the memory in MiB that one compiler needs
set -euo pipefail

# The memory of the largest compiler process of a build, with a margin.
readonly JOB_MIB=2200
# Tests set these two variables to folders of their own.
proc=${QUORATE_PROC:-/proc}
cgroups=${QUORATE_CGROUPS:-/sys/fs/cgroup}

# Prints the folders of this process's cgroup and of its ancestors, for one controller. Works with cgroups v1 and v2.
cgroup_folders() {
    local controllers path root
    while IFS=: read -r _ controllers path; do
        case ",$controllers," in
            ,,) root=$cgroups ;;
            *,"$1",*) root=$cgroups/$1 ;;
            *) continue ;;
        esac
        while true; do
            echo "$root$path"
            [[ -n $path ]] || break
            path=${path%/*}
        done
    done <"$proc/self/cgroup"
}

# Prints the contents of the files that exist, on one line.
values_of() {
    { cat -- "$@" 2>/dev/null || true; } | paste --serial --delimiters ' '
}

memory_mib() {
    local mib folder limit
    mib=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' "$proc/meminfo")
    while read -r folder; do
        limit=$(values_of "$folder"/memory.{max,limit_in_bytes})
        [[ $limit =~ ^[0-9]+$ ]] || continue
        mib=$((limit >> 20 < mib ? limit >> 20 : mib))
    done < <(cgroup_folders memory)
    echo "$mib"
}

cores() {
    local cores folder quota period allowed
    # If these variables are set, nproc prints their value instead of the number of cores.
    unset OMP_NUM_THREADS OMP_THREAD_LIMIT
    cores=$(nproc)
    while read -r folder; do
        read -r quota period <<<"$(values_of "$folder"/cpu.{max,cfs_quota_us,cfs_period_us})"
        [[ $quota =~ ^[0-9]+$ ]] || continue
        allowed=$((quota < period ? 1 : quota / period))
        cores=$((allowed < cores ? allowed : cores))
    done < <(cgroup_folders cpu)
    echo "$cores"
}

compilers() {
    local held
    held=$(($(memory_mib) / JOB_MIB))
    echo $((held < 1 ? 1 : held))
}

case "${1:-}" in
    memory) memory_mib ;;
    cores) cores ;;
    compilers) compilers ;;
    needed) echo "$JOB_MIB" ;;
    *)
        echo "usage: scripts/machine.sh memory|cores|compilers|needed" >&2
        exit 2
        ;;
esac
