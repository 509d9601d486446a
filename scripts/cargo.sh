#!/usr/bin/env bash
# Cargo, for a target directory that several clones share.
#
# Cargo knows a source by its path within the checkout and by its time. After another clone's build it would take
# those binaries for this clone's, so every source counts as changed then. Dependencies stay built.
set -euo pipefail

owner="$CARGO_TARGET_DIR/checkout"
if [[ "$(cat "$owner" 2>/dev/null)" != "$PWD" ]]; then
    mkdir -p "$CARGO_TARGET_DIR"
    find . -name .git -prune -o -type f -exec touch {} +
    printf '%s\n' "$PWD" >"$owner"
fi
# Cargo doesn't watch these two variables, so a plain `cargo` can go on with what is built here.
PATH="$(realpath "$(dirname "${BASH_SOURCE[0]}")")/compilers:$PATH"
export RUSTC_WRAPPER="${RUSTC_WRAPPER:-rustc-wrapper}"
exec cargo "$@"
