#!/usr/bin/env bash
# Cargo, for a target directory that several checkouts share. It starts no more compilers than the memory holds, and
# compiles RocksDB and the tests faster.
set -euo pipefail

here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quorate/target}"
held=$("$here/machine.sh" compilers)
# CARGO_BUILD_JOBS overrides `jobs` in the user's Cargo configuration, so it is set only if memory is short.
((held >= $("$here/machine.sh" cores))) || export CARGO_BUILD_JOBS="${CARGO_BUILD_JOBS:-$held}"
# Changing these two variables doesn't make Cargo rebuild, so a plain `cargo` can reuse what is built here.
PATH="$here/compilers:$PATH"
export RUSTC_WRAPPER="${RUSTC_WRAPPER:-rustc-wrapper}"

manifest=$(cargo locate-project --workspace --message-format plain 2>/dev/null) || exec cargo "$@"
checkout=${manifest%/*}

# Prints the packages whose sources are in the checkout. They are the ones without a `source` in Cargo.lock.
own_packages() {
    awk -v RS= -F '"' '/^\[\[package\]\]/ && !/\nsource = / { print $2 }' "$checkout/Cargo.lock"
}

# Removes the workspace's packages that another checkout has built, and keeps the dependencies. Cargo identifies a
# source file by its relative path and its modification time, so it would otherwise reuse the other checkout's
# artifacts.
remove_other_build() {
    [[ -e $checkout/Cargo.lock ]] || cargo generate-lockfile --quiet
    local packages host
    mapfile -t packages < <(own_packages)
    host=$(rustc --print host-tuple)
    cargo clean --quiet "${packages[@]/#/--package=}"
    [[ ! -d $CARGO_TARGET_DIR/$host ]] || cargo clean --quiet --target "$host" "${packages[@]/#/--package=}"
}

"$here/claim-target.sh"
owner=$CARGO_TARGET_DIR/checkout
# A checkout that replaces another one at the same path can have older files, so the identity also includes the
# directory's inode and creation time.
identity=$(stat --format '%n %i %W' -- "$checkout")

is_owner() {
    [[ "$(cat "$owner")" == "$identity" ]]
}

# Commands of the checkout that owns the target directory hold a shared lock on the file $owner. Another checkout needs
# the exclusive lock to become the owner.
exec {lock}>>"$owner"
while flock --shared "$lock" && ! is_owner; do
    if ! flock --exclusive --nonblock "$lock"; then
        echo "Waiting for another command that builds in $CARGO_TARGET_DIR. Set CARGO_TARGET_DIR to build beside it." >&2
        flock --exclusive "$lock"
    fi
    is_owner || [[ ! -d $CARGO_TARGET_DIR/debug ]] || remove_other_build
    printf '%s\n' "$identity" >"$owner"
done

# Runs Cargo, and exits with its status. Cargo doesn't inherit the lock, because a server that Cargo starts would keep
# holding it. Killing this script releases the lock, so Cargo is then terminated too.
end_with_cargo() {
    setpriv --pdeathsig TERM cargo "$@" {lock}>&-
    exit
}

case "${QUORATE_OPTIMISE:-1}" in
    0) ;;
    1) end_with_cargo "$@" ;;
    *)
        echo "OPTIMISE is $QUORATE_OPTIMISE, but must be 0 or 1." >&2
        exit 2
        ;;
esac

# Cargo's profiles have no wildcard for the members of a workspace, so this file lists each member. The unoptimised
# artifacts are kept beside the optimised ones.
config="$CARGO_TARGET_DIR/unoptimised.toml"
own_packages | sed -n 's/^quorate-.*/profile.dev.package.& = { opt-level = 0, codegen-units = 256, incremental = true }/p' >"$config.$$"
mv "$config.$$" "$config"
# Cargo doesn't pass its own options on to nextest.
[[ "$1" != nextest ]] || end_with_cargo "$1" "$2" --config "$config" "${@:3}"
end_with_cargo --config "$config" "$@"
