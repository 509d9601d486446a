#!/usr/bin/env bash
# Installs what examples/traces needs, and lints and type-checks it and examples/python/plot.py.
# `make test-conda` runs this:
#
#   scripts/examples.sh DIRECTORY
#
# Python's packages go into DIRECTORY unless it exists, so its name has to change with the requirements.
set -euo pipefail
packages=$(realpath --canonicalize-missing "${1:?usage: scripts/examples.sh DIRECTORY}")
cd "$(dirname "${BASH_SOURCE[0]}")/../examples/traces/python"

if [[ ! -d "$packages" ]]; then
    mkdir -p "$(dirname "$packages")"
    unfinished=$(mktemp --directory "$packages.XXXXXX")
    trap 'rm -rf -- "$unfinished"' EXIT
    python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-deps --no-compile \
        --target "$unfinished" --requirement requirements.txt --requirement requirements-check.txt
    # Another run may have been faster.
    mv --no-target-directory "$unfinished" "$packages" || [[ -d "$packages" ]]
fi
"$packages/bin/ruff" check --quiet --no-cache
"$packages/bin/ruff" format --quiet --no-cache --diff
PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary --cache-dir "$packages/.mypy_cache" main.py

# Its libraries are Debian's, from scripts/setup.sh.
plot=../../python/plot.py
"$packages/bin/ruff" check --quiet --no-cache --config ruff.toml "$plot"
"$packages/bin/ruff" format --quiet --no-cache --config ruff.toml --diff "$plot"
mkdir -p "$packages/.stubs"
protoc -I ../../../proto/proto --pyi_out="$packages/.stubs" quorate/v1/write.proto quorate/v1/query.proto
MYPYPATH="$packages/.stubs" PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary \
    --cache-dir "$packages/.mypy_cache_plot" --config-file ../../python/mypy.ini --python-executable /usr/bin/python3 "$plot"

cd ../javascript
if [[ ! node_modules/.package-lock.json -nt package-lock.json ]]; then
    npm ci --ignore-scripts --no-audit --no-fund --loglevel error
    touch node_modules/.package-lock.json
fi
npm run --silent check
