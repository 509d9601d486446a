#!/usr/bin/env bash
# Builds the program of an earlier commit, unless that was done before, and prints where it is:
#
#   CARGO_TARGET_DIR=... scripts/released.sh COMMIT
#
# It takes as long as a first build of that commit. It builds in a folder of its own, so that this checkout's build stays.
set -euo pipefail

if [[ $# -ne 1 || -z "${CARGO_TARGET_DIR:-}" ]]; then
    echo "usage: CARGO_TARGET_DIR=DIR scripts/released.sh COMMIT" >&2
    exit 2
fi
commit="$(git rev-parse --verify --quiet "$1^{commit}")" || {
    echo "$1 is no commit of this repository; a shallow clone lacks old ones: git fetch --unshallow" >&2
    exit 1
}
program="$CARGO_TARGET_DIR/released/quorate-$commit"
if [[ ! -x "$program" ]]; then
    root="$(git rev-parse --show-toplevel)"
    tree="$(mktemp -d)"
    trap 'git worktree remove --force "$tree"' EXIT
    git worktree add --quiet --detach "$tree" "$commit"
    # Old commits lack this checkout's script, which compiles RocksDB faster.
    (cd "$tree" && CARGO_TARGET_DIR="$tree/target" CARGO_INCREMENTAL=0 QUORATE_OPTIMISE=1 \
        "$root/scripts/cargo.sh" build --locked --package quorate-node >&2)
    install -D -m 755 "$tree/target/debug/quorate" "$program.partial"
    mv "$program.partial" "$program"
fi
echo "$program"
