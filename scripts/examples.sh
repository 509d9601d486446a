#!/usr/bin/env bash
# Installs what the examples of a signal need, and lints and type-checks them. `make test-conda` runs this for traces,
# which includes examples/python/plot.py, and `make test-senders` for logs:
#
#   scripts/examples.sh traces|logs DIRECTORY
#
# Python's packages go into DIRECTORY unless it exists, so its name has to change with the requirements.
set -euo pipefail
usage="usage: scripts/examples.sh traces|logs DIRECTORY"
signal=${1:?$usage}
packages=$(realpath --canonicalize-missing "${2:?$usage}")
cd "$(dirname "${BASH_SOURCE[0]}")/../examples/$signal/python"

if [[ ! -d "$packages" ]]; then
    mkdir -p "$(dirname "$packages")"
    unfinished=$(mktemp --directory "$packages.XXXXXX")
    trap 'rm -rf -- "$unfinished"' EXIT
    python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-deps --no-compile \
        --target "$unfinished" --requirement requirements.txt --requirement ../../traces/python/requirements-check.txt
    # Another run may have been faster.
    mv --no-target-directory "$unfinished" "$packages" || [[ -d "$packages" ]]
fi

lint() {
    "$packages/bin/ruff" check --quiet --no-cache --config ruff.toml "$@"
    "$packages/bin/ruff" format --quiet --no-cache --config ruff.toml --diff "$@"
}

programs=(*.py)
if [[ $signal == logs ]]; then programs+=(../../../jepsen-like-tests/tests/log_senders/rebuilt.py); fi
lint "${programs[@]}"
PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary --cache-dir "$packages/.mypy_cache" "${programs[@]}"

if [[ $signal == traces ]]; then
    # Its libraries are Debian's, from scripts/setup.sh.
    plot=../../python/plot.py
    lint "$plot"
    mkdir -p "$packages/.stubs"
    protoc -I ../../../proto/proto --pyi_out="$packages/.stubs" quorate/v1/write.proto quorate/v1/query.proto
    MYPYPATH="$packages/.stubs" PYTHONPATH="$packages" python3 -m mypy --strict --no-error-summary \
        --cache-dir "$packages/.mypy_cache_plot" --config-file ../../python/mypy.ini --python-executable /usr/bin/python3 "$plot"
fi

cd ../javascript
if [[ ! node_modules/.package-lock.json -nt package-lock.json ]]; then
    npm ci --ignore-scripts --no-audit --no-fund --loglevel error
    touch node_modules/.package-lock.json
fi
npm run --silent check
