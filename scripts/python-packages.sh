#!/usr/bin/env bash
# Installs the Python packages of requirements files, which list all indirect dependencies too:
#
#   scripts/python-packages.sh DIRECTORY FILE...
#
# The packages go into DIRECTORY unless it exists, so its name has to change with the requirements.
set -euo pipefail
usage="usage: scripts/python-packages.sh DIRECTORY FILE..."
packages=${1:?$usage}
: "${2:?$usage}"
[[ ! -d "$packages" ]] || exit 0

requirements=()
for file in "${@:2}"; do requirements+=(--requirement "$file"); done

echo "Installing Python packages into $packages" >&2
mkdir -p "$(dirname "$packages")"
unfinished=$(mktemp --directory "$packages.XXXXXX")
trap 'rm -rf -- "$unfinished"' EXIT
python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-deps --no-compile \
    --target "$unfinished" "${requirements[@]}" >&2
# If a concurrent run has created the folder first, the move fails and that folder is used.
mv --no-target-directory "$unfinished" "$packages" || [[ -d "$packages" ]]
