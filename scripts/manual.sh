#!/usr/bin/env bash
# Copies the manual into a folder, with the examples and definitions that it links to:
#
#   scripts/manual.sh DIRECTORY
set -euo pipefail

if [[ $# -ne 1 ]]; then
    echo "usage: scripts/manual.sh DIRECTORY" >&2
    exit 2
fi
umask 022
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Running the examples leaves packages and tokens in their folders, so such files are excluded.
tar --create --exclude={node_modules,.venv,__pycache__,'*.token','*.log'} --mode=go=u-w \
    LICENSE README.md CHANGELOG.md docs deploy examples client/examples proto/proto node/features/dashboards/format/settings.json |
    tar --extract --no-same-owner --directory "$out"
# Links to the source code become plain text.
find "$out" -name '*.md' -exec \
    sed -Ei 's#\[([^]]*)\]\((\.\./)*(CONTRIBUTING\.md|bench|jepsen-like-tests)[^)]*\)#\1#g' {} +
