#!/usr/bin/env bash
# Before a first build, checks that the disk and the memory suffice, and says about how long the build takes on this
# machine. Once RocksDB is compiled, it says nothing and takes no time.
set -euo pipefail

# The following figures belong together. Measure them on one machine, as
# docs/internals/adr/0002-one-optimised-profile.md says.
#
# The CPU time of a first `make build`.
readonly BUILD_CPU_S=2900
# The duration of the build's critical path: the longest chain of dependent crates. More cores don't shorten it.
readonly CHAIN_S=290
# The usual CPU time of `probe_ms`. It varies by a fifth from call to call, and so does the estimate.
readonly PROBE_MS=1200
# The disk space that the build and the sources of its dependencies need.
readonly DISK_MIB=3000

here=$(dirname "${BASH_SOURCE[0]}")
target=${CARGO_TARGET_DIR:?}
! compgen -G "$target/debug/build/librocksdb-sys/*/out/librocksdb.a" >/dev/null || exit 0

refuse() {
    echo "$1 To try it anyway, add CHECK_MACHINE=0 to the make command." >&2
    exit 1
}

check_disk() {
    local free_mib used_mib=0
    free_mib=$(df --output=avail --block-size=1M -- "$target" | tail -n 1 | tr -d " ")
    # An interrupted build has already written some of its files, so their size counts as available space.
    [[ ! -d $target/debug ]] || used_mib=$(du --summarize --block-size=1M -- "$target/debug" | cut -f1)
    ((free_mib + used_mib >= DISK_MIB)) ||
        refuse "The build needs $DISK_MIB MiB of disk in $target, and $free_mib MiB are free. Free some, or set CARGO_TARGET_DIR to a new folder on another disk."
}

check_memory() {
    local available_mib needed_mib
    available_mib=$("$here/machine.sh" memory)
    needed_mib=$("$here/machine.sh" needed)
    ((available_mib >= needed_mib)) ||
        refuse "The build needs $needed_mib MiB of memory, and $available_mib MiB are available. Stop other programs, raise the container's limit, or build on a larger machine and copy the binary."
}

# Prints the CPU time that the compiler takes for a small program.
probe_ms() {
    local program='' value
    for value in u8 u64 String; do
        program+="pub fn map_$value(pairs: Vec<(String, $value)>) -> std::collections::BTreeMap<String, $value> { pairs.into_iter().collect() }"
    done
    local TIMEFORMAT=%3U seconds
    seconds=$({ time rustc - --crate-type lib -C opt-level=3 -C codegen-units=1 --emit obj -o - <<<"$program" &>/dev/null; } 2>&1)
    echo $((10#${seconds//[^0-9]/}))
}

"$here/claim-target.sh"
if [[ "${CHECK_MACHINE:-1}" != 0 ]]; then
    check_disk
    check_memory
fi

cores=$("$here/machine.sh" cores)
held=$("$here/machine.sh" compilers)
jobs=$held
why=''
if [[ "${CARGO_BUILD_JOBS:-}" =~ ^[1-9][0-9]*$ ]]; then
    jobs=$CARGO_BUILD_JOBS
    ((jobs <= held)) ||
        echo "CARGO_BUILD_JOBS is $jobs, but the memory suffices for $held. Lower it if a compiler is killed." >&2
elif ((held < cores)); then
    why=", because the memory holds no more compilers"
fi
jobs=$((jobs < cores ? jobs : cores))
reference_s=$((BUILD_CPU_S / jobs > CHAIN_S ? BUILD_CPU_S / jobs : CHAIN_S))
minutes=$((reference_s * $(probe_ms) / PROBE_MS / 60 + 1))
echo "The first build takes about $minutes minutes on this machine, with $jobs of $cores cores$why. Later builds compile only what has changed." >&2
