#!/usr/bin/env bash
# Installs Node.js 26 and npm into the target directory, unless the Node.js on PATH is new enough. Debian's is too old.
# The Makefile and scripts/ui.sh put the installed programs first on PATH.
#
# With micromamba, they come from conda-forge. Otherwise the older npm fetches them from its registry, where the packages
# node-linux-* repackage the binaries of nodejs.org. The Node.js project doesn't publish those packages itself.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/quorate/target}"
prefix=$(realpath --canonicalize-missing "$CARGO_TARGET_DIR/node-26")
PATH="$prefix/bin:$PATH"

is_new_enough() {
    command -v node >/dev/null && command -v npm >/dev/null &&
        node --eval 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'
}

if is_new_enough; then exit 0; fi
if ! command -v micromamba >/dev/null && ! command -v npm >/dev/null; then
    echo "Node.js 26 or newer is missing (https://nodejs.org). With any npm or with micromamba, it is installed for you." >&2
    exit 1
fi

"$here/claim-target.sh"
echo "Installing Node.js 26 into $prefix" >&2
if command -v micromamba >/dev/null; then
    "$here/conda.sh" "$prefix/conda" nodejs=26
    programs=$prefix/conda/bin
else
    # npm is replaced too, because Debian's npm 9 is older than a dependency of the web UI allows.
    npm install --prefix "$prefix" --ignore-scripts --no-audit --no-fund --loglevel error \
        "node-linux-$(node --print process.arch)@26.15.1" npm@12.2.3 >/dev/null
    programs=$prefix/node_modules/.bin
fi
# Only these programs go on PATH, because conda-forge's folder also has others, such as openssl.
mkdir -p "$prefix/bin"
ln --symbolic --force "$programs"/{node,npm,npx} "$prefix/bin"
