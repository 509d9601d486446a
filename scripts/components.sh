#!/usr/bin/env bash
# Writes what the program is made of, for this machine's architecture:
#
#   scripts/components.sh LIST LICENCES
#
# LIST gets a line for each component: its kind, name, version and licence, separated by tabs. LICENCES gets their texts.
set -euo pipefail

if [[ $# -ne 2 ]]; then
    echo "usage: scripts/components.sh LIST LICENCES" >&2
    exit 2
fi
list=$(realpath "$1")
licences=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# This leaves out our own crates, which have a path after their version. It also leaves out macros and build scripts,
# which put no code into the program.
crates=$(cargo tree --locked --package quorate-node --edges normal,no-proc-macro --prefix none --no-dedupe \
    --format '{p}|{l}' | sed -n 's/^\([^ ]*\) v\([^ |]*\)|\(.*\)/\1\t\2\t\3/p' | LC_ALL=C sort -u)
{
    sed 's/^/crate\t/' <<<"$crates"
    sed -n 's/^\([@a-z][^ ]*\) \([0-9][^ ]*\) (\(.*\))$/npm\t\1\t\2\t\3/p' ui/dist/licences.txt
    printf 'library\trust-std\t%s\tMIT OR Apache-2.0\n' "$(rustc --version | cut -d' ' -f2)"
    printf 'library\tlibstdc++\t%s\tGPL-3.0-or-later WITH GCC-exception-3.1\n' "$(c++ -dumpfullversion)"
} >"$list"

{
    while IFS=$'\t' read -r name version licence; do
        printf '%s %s (%s)\n\n' "$name" "$version" "$licence"
        # A crate that wraps a library, such as RocksDB, has that library's licence texts one folder down.
        find "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-$version" -maxdepth 2 -type f \
            \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) ! -name '*.rs' -print0 |
            LC_ALL=C sort -z | xargs -0 -r cat
        printf '\n%080d\n\n' 0 | tr 0 -
    done <<<"$crates"
    cat ui/dist/licences.txt
} >"$licences"
