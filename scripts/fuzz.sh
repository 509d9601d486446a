#!/usr/bin/env bash
# Fuzzes targets, one after another: scripts/fuzz.sh SECONDS_FOR_EACH [TARGET or FOLDER...]
#
# Inputs that reach new code are kept in $CARGO_TARGET_DIR/fuzz/corpus, and the next run goes on from them. An input
# that fails is put among the seeds, which `make test` runs. FUZZER names a program that is built already.
set -euo pipefail

seconds="$1"
shift
out="$CARGO_TARGET_DIR/fuzz"
declare -A programs=([ingest]=quorate-fuzz [alerting]=quorate-alerting-fuzz [query/logql]=quorate-logql-fuzz)
host="$(rustc --print host-tuple)"

build() {
    # The build passes --target, so that these flags don't apply to build scripts.
    local flags="-Cpasses=sancov-module" flag
    for flag in level=4 inline-8bit-counters pc-table trace-compares; do
        flags+=" -Cllvm-args=-sanitizer-coverage-$flag"
    done
    cp Cargo.lock "$1/fuzz/"
    RUSTFLAGS="$flags" "${CARGO:-scripts/cargo.sh}" build --manifest-path "$1/fuzz/Cargo.toml" --target "$host"
}

(($#)) || set -- "${!programs[@]}"
all_seeds=()
for name in "${@##*/}"; do
    found=()
    for folder in "${!programs[@]}"; do
        [[ "${folder##*/}" != "$name" ]] || found+=("$folder"/fuzz/seeds/*)
        [[ ! -d "$folder/fuzz/seeds/$name" ]] || found+=("$folder/fuzz/seeds/$name")
    done
    if ((${#found[@]} == 0)); then
        echo "there is no target $name; the targets are the folders in fuzz/seeds of: ${!programs[*]}" >&2
        exit 2
    fi
    all_seeds+=("${found[@]}")
done

status=0
built=
for seeds in "${all_seeds[@]}"; do
    folder="${seeds%/fuzz/*}" target="${seeds##*/}"
    if [[ -z "${FUZZER:-}" && "$built" != "$folder" ]]; then
        build "$folder"
        built="$folder"
    fi
    fuzzer="${FUZZER:-$CARGO_TARGET_DIR/$host/debug/${programs[$folder]}}"
    mkdir -p "$out/corpus/$target"
    log="$out/$target.log"
    TIMEFORMAT="cpu: %0U s"
    # The stack is limited to the stack size of a node's threads.
    if (ulimit -s 2048 && time TARGET="$target" "$fuzzer" -max_total_time="$seconds" -max_len=32768 \
        -len_control=20 -timeout="${FUZZ_TIMEOUT_S:-10}" -rss_limit_mb=2048 -report_slow_units=3600 \
        -artifact_prefix="$seeds/" "$out/corpus/$target" "$seeds") 2>"$log"; then
        printf '%-18s %s, %s\n' "$target" "$(grep -a '^Done' "$log")" "$(tail -n 1 "$log")"
    else
        printf '%-18s FAILED, see %s\n' "$target" "$log"
        status=1
    fi
done
exit "$status"
