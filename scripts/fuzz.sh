#!/usr/bin/env bash
# Fuzzes decoders, one after another: scripts/fuzz.sh SECONDS_FOR_EACH [DECODER...]
#
# Inputs that reach new code are kept in $CARGO_TARGET_DIR/fuzz/corpus, and the next run goes on from them. An input
# that fails is put among the seeds, which `make test` runs. FUZZER names a program that is built already.
set -euo pipefail

seconds="$1"
shift
seeds=ingest/fuzz/seeds
out="$CARGO_TARGET_DIR/fuzz"

if [[ -z "${FUZZER:-}" ]]; then
    # With a target named, build scripts don't get the flags.
    host="$(rustc --print host-tuple)"
    flags="-Cpasses=sancov-module"
    for flag in level=4 inline-8bit-counters pc-table trace-compares; do
        flags+=" -Cllvm-args=-sanitizer-coverage-$flag"
    done
    cp Cargo.lock ingest/fuzz/
    RUSTFLAGS="$flags" "${CARGO:-scripts/cargo.sh}" build --manifest-path ingest/fuzz/Cargo.toml --target "$host"
    FUZZER="$CARGO_TARGET_DIR/$host/debug/quorate-fuzz"
fi

(($#)) || set -- "$seeds"/*
status=0
for decoder in "${@##*/}"; do
    mkdir -p "$out/corpus/$decoder"
    log="$out/$decoder.log"
    TIMEFORMAT="cpu: %0U s"
    if { time DECODER="$decoder" "$FUZZER" -max_total_time="$seconds" -max_len=32768 -len_control=20 \
        -timeout="${FUZZ_TIMEOUT_S:-10}" -report_slow_units=3600 -artifact_prefix="$seeds/$decoder/" \
        "$out/corpus/$decoder" "$seeds/$decoder"; } 2>"$log"; then
        printf '%-18s %s, %s\n' "$decoder" "$(grep -a '^Done' "$log")" "$(tail -n 1 "$log")"
    else
        printf '%-18s FAILED, see %s\n' "$decoder" "$log"
        status=1
    fi
done
exit "$status"
