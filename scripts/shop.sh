#!/usr/bin/env bash
# Installs what examples/shop needs, and runs it with these arguments. `make example` and the web UI's tests call this.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$HOME/.cache/quorate/target}
scripts/claim-target.sh

requirements=examples/shop/requirements.txt
# Some packages are compiled for one version of Python, so the folder's name depends on that version.
packages=$CARGO_TARGET_DIR/python/$(python3 --version | cat - "$requirements" | cksum | cut -d' ' -f1)
scripts/python-packages.sh "$packages" "$requirements"
PYTHONPATH=$packages exec python3 examples/shop/main.py "$@"
