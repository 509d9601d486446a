#!/usr/bin/env bash
# Marks CARGO_TARGET_DIR as a folder of builds, before anything is written there. It refuses a folder with other files,
# because `make clean` deletes all of it.
set -euo pipefail

target=${CARGO_TARGET_DIR:?}

refuse() {
    echo "$1 Set CARGO_TARGET_DIR to a new folder." >&2
    exit 1
}

if ! mkdir -p -- "$target" || [[ ! -w $target ]]; then
    refuse "The build can't write to $target."
fi
if [[ -z "$(ls -A -- "$target")" ]]; then
    # scripts/cargo.sh writes the folder's owner into this file.
    touch -- "$target/checkout"
elif [[ ! -f $target/checkout && ! -e $target/CACHEDIR.TAG && ! -d $target/debug ]]; then
    refuse "$target has other files, which \`make clean\` would delete."
fi
