#!/usr/bin/env bash
# Builds the program of a release, with profile-guided and link-time optimisation, and prints where it is. `make profiled`
# and `make dist` call this.
#
# A first program counts what it does under the benchmarks. The compiler then builds a second one for those counts.
# LLVM_PROFDATA names an llvm-profdata of rustc's LLVM version. Without it, rustup installs one.
set -euo pipefail

host="$(rustc --print host-tuple)"
bench="$CARGO_TARGET_DIR/debug/bench"
out="$CARGO_TARGET_DIR/profiled"
built="$out/$host/debug/quorate"
profile="$out/quorate.profdata"

profdata="${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}"
[[ -x "$profdata" || -n "${LLVM_PROFDATA:-}" ]] || rustup component add llvm-tools >&2 || true
llvm="$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')"
if [[ "$("$profdata" --version 2>/dev/null)" != *"version $llvm."* ]]; then
    echo "$profdata is no llvm-profdata of LLVM $llvm. Install one, and set LLVM_PROFDATA to its path." >&2
    exit 1
fi

# The instrumented program links the RocksDB of the usual build.
rocksdb="$(scripts/cargo.sh build --locked --workspace --bin bench \
    --message-format json-render-diagnostics | sed -n 's/.*"out_dir":"\([^"]*librocksdb-sys-[^"]*\)".*/\1/p')"

# The usual build saves time by barely optimising some crates, so their levels are raised here. The instrumented program
# and the final one need the same settings, because the symbol names of their functions depend on the settings.
settings="$out/settings.toml"
CARGO_TARGET_DIR="$out" scripts/claim-target.sh
{
    echo '[profile.dev.package]'
    sed -n '/^quorate-node\./d; s/^\([a-z0-9_-]*\)\.opt-level = 0$/\1.opt-level = "s"/p' Cargo.toml
    echo 'clap_builder = { opt-level = "s", debug-assertions = false }'
    printf '%s.opt-level = 2\n' librocksdb-sys aws-lc-sys
    # Link-time optimisation uses the optimisation level of the program's own crate.
    echo 'quorate-node.opt-level = 3'
} >"$settings"

build() { # build FLAGS_OF_ALL_CRATES FLAG_OF_THE_PROGRAM...
    # The build passes --target, so that the flags don't apply to build scripts.
    CARGO_TARGET_DIR="$out" QUORATE_OPTIMISE=1 \
        scripts/cargo.sh rustc --locked --package quorate-node --bin quorate --target "$host" \
        --config "$settings" --config "target.$host.rustflags=[$1]" -- "${@:2}" >&2
}

# The profiling counters keep the linker from discarding any function, including those that call code which
# scripts/compilers/c++ leaves out of RocksDB. The linker options avoid the undefined symbols that would result.
ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR="$rocksdb" build '"-Cprofile-generate"' \
    -C link-arg=-Wl,--gc-sections -C link-arg=-Wl,-z,nostart-stop-gc \
    -C link-arg=-Wl,--defsym=_ZN7rocksdb12BackupEngine4OpenERKNS_19BackupEngineOptionsEPNS_3EnvEPPS0_=0

if [[ ! "$profile" -nt "$built" ]]; then
    counts="$(mktemp -d)"
    trap 'rm -rf -- "$counts"' EXIT
    cc -shared -fPIC scripts/compilers/exit.c -o "$out/exit.so"
    train() { # train BENCHMARK ARGUMENT...
        echo "Counting under the benchmark $1 ..." >&2
        QUORATE_BIN="$built" LLVM_PROFILE_FILE="$counts/%m.profraw" LD_PRELOAD="$out/exit.so" \
            "$bench" "$1" "${@:2}" >/dev/null
    }
    train cost --products quorate,quorate-tls --quick --loads steady,stamps,churn --scrapes 15
    train cost --products quorate --loads sender,scrape --series 200000 --seconds 45
    train protocols --rounds 5
    train queries --products quorate --series 12000 --times 10
    train dashboard --products quorate --series 6000 --hours 6 --times 2 --refreshes 2
    train archive samples --services 1 --days 12 --local-days 4 --times 2 --down-seconds 1
    train rules --products quorate --series 20000 --rules 1000 --intervals 1
    train storm --alerts 3000 --no-kill
    train logs --lines 200000 --seconds 0
    train traces --spans 200000 --seconds 0
    train backup --megabytes 50 --hours 0
    # Code that no benchmark runs counts as cold, and is optimised for size instead of speed.
    "$profdata" merge --output "$counts/merged" "$counts"/*.profraw
    # Check that the profile includes the servers. Otherwise the build would succeed, but produce a slow program.
    if [[ "$("$profdata" show --covered "$counts/merged")" != *quorate_raft_log* ]]; then
        echo "The benchmarks have left no counts of a server. Check that it writes them when it stops." >&2
        exit 1
    fi
    mv "$counts/merged" "$profile"
fi

# The C++ library of older systems lacks symbols that this machine's compiler uses, so it is linked statically. The
# linker takes the first libstdc++ that it finds, which is the one in this folder.
mkdir -p "$out/static"
ln -sf "$(c++ -print-file-name=libstdc++.a)" "$out/static/"
cc -O2 -fPIC -c scripts/compilers/arc4random.c -o "$out/static/arc4random.o"
# Machine code is generated only once, for the whole program. Each crate has its own copies of generic functions, so the
# linker merges identical functions. It also places hot functions together, in few pages.
layout=(-C link-arg=-Wl,-z,keep-text-section-prefix -C link-arg=-Wl,--icf=all)
# Only LLD has these options, and rustc uses it only on x86-64.
[[ $host == x86_64-* ]] || layout=()
build "\"-Cprofile-use=$profile\",\"-Cembed-bitcode=yes\",\"-Clinker-plugin-lto\"" \
    -C lto=fat -L "native=$out/static" -C "link-arg=$out/static/arc4random.o" "${layout[@]}"
install -m 755 "$built" "$out/quorate-profiled"
echo "$out/quorate-profiled"
