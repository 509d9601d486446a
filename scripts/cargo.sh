#!/usr/bin/env bash
# Cargo, for a target directory that several checkouts share. It starts no more compilers than the memory holds, and
# compiles RocksDB and the tests faster.
set -euo pipefail

here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quorate/target}"
held=$("$here/machine.sh" compilers)
# The variable would override `jobs` in the user's configuration of Cargo, so it is set only where memory is short.
((held >= $("$here/machine.sh" cores))) || export CARGO_BUILD_JOBS="${CARGO_BUILD_JOBS:-$held}"
# Cargo doesn't watch these two variables, so a plain `cargo` can go on with what is built here.
PATH="$here/compilers:$PATH"
export RUSTC_WRAPPER="${RUSTC_WRAPPER:-rustc-wrapper}"

manifest=$(cargo locate-project --workspace --message-format plain 2>/dev/null) || exec cargo "$@"
checkout=${manifest%/*}

# The packages whose sources are in the checkout. Cargo.lock gives all others a source.
own_packages() {
    awk -v RS= -F '"' '/^\[\[package\]\]/ && !/\nsource = / { print $2 }' "$checkout/Cargo.lock"
}

# Cargo knows a source by its path within the checkout and by its time, so it would take what another checkout has built
# for this one's. Dependencies stay built.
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
# A checkout that replaces another one at the same path can have older files, so its inode and its birth count too.
identity=$(stat --format '%n %i %W' -- "$checkout")

is_owner() {
    [[ "$(cat "$owner")" == "$identity" ]]
}

# Commands of the owner share a lock on that file. Another checkout needs the lock for itself to become the owner.
exec {lock}>>"$owner"
while flock --shared "$lock" && ! is_owner; do
    if ! flock --exclusive --nonblock "$lock"; then
        echo "Waiting for another command that builds in $CARGO_TARGET_DIR. Set CARGO_TARGET_DIR to build beside it." >&2
        flock --exclusive "$lock"
    fi
    is_owner || [[ ! -d $CARGO_TARGET_DIR/debug ]] || remove_other_build
    printf '%s\n' "$identity" >"$owner"
done

# Ends this script with Cargo's status. Cargo doesn't inherit the lock, because a server that it starts would keep it.
# If this script is killed, the lock is gone, so Cargo has to end too.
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

# Cargo's profiles have no pattern for the members of a workspace. What is built this way is kept beside the rest.
config="$CARGO_TARGET_DIR/unoptimised.toml"
own_packages | sed -n 's/^quorate-.*/profile.dev.package.& = { opt-level = 0, codegen-units = 256, incremental = true }/p' >"$config.$$"
mv "$config.$$" "$config"
# Cargo doesn't pass its own options on to nextest.
[[ "$1" != nextest ]] || end_with_cargo "$1" "$2" --config "$config" "${@:3}"
end_with_cargo --config "$config" "$@"
