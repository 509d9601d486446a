#!/usr/bin/env bash
# Installs what some examples need, and lints and type-checks them. `make test-conda` runs this for traces, which includes
# examples/python/plot.py, `make test-senders` for logs, and `make test-ui` for the shop:
#
#   scripts/examples.sh traces|logs|shop DIRECTORY
#
# Python's packages go into DIRECTORY unless it exists, so its name has to change with the requirements.
set -euo pipefail
usage="usage: scripts/examples.sh traces|logs|shop DIRECTORY"
example=${1:?$usage}
packages=$(realpath --canonicalize-missing "${2:?$usage}")
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
cd "$root/examples/$example"
if [[ $example != shop ]]; then cd python; fi

"$root/scripts/python-packages.sh" "$packages" requirements.txt "$root/examples/traces/python/requirements-check.txt"

lint() {
    "$packages/bin/ruff" check --quiet --no-cache --config ruff.toml "$@"
    "$packages/bin/ruff" format --quiet --no-cache --config ruff.toml --diff "$@"
}

programs=(*.py)
if [[ $example == logs ]]; then programs+=(../../../jepsen-like-tests/tests/log_senders/rebuilt.py); fi
lint "${programs[@]}"
PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary --cache-dir "$packages/.mypy_cache" "${programs[@]}"

if [[ $example == traces ]]; then
    # The libraries of plot.py are Debian's packages, which scripts/setup.sh installs.
    plot=../../python/plot.py
    lint "$plot"
    mkdir -p "$packages/.stubs"
    protoc -I ../../../proto/proto --pyi_out="$packages/.stubs" quorate/v1/write.proto quorate/v1/query.proto
    MYPYPATH="$packages/.stubs" PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary \
        --cache-dir "$packages/.mypy_cache_plot" --config-file ../../python/mypy.ini --python-executable /usr/bin/python3 "$plot"
fi

# The shop has no JavaScript.
if [[ $example == shop ]]; then exit 0; fi

cd ../javascript
if [[ ! node_modules/.package-lock.json -nt package-lock.json ]]; then
    npm ci --ignore-scripts --no-audit --no-fund --loglevel error
    touch node_modules/.package-lock.json
fi
npm run --silent check
