#!/usr/bin/env bash
# Checks, tests or builds the web UI:
#
#   scripts/ui.sh install|check|test|test-grafana|test-sign-in|build|pictures
#
# Building Quorate doesn't need this, because ui/dist is committed. It requires Node.js 26 or newer, which
# scripts/node.sh installs if necessary. Packages are installed when package-lock.json has changed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../ui"
what="${1:-}"

PATH="${CARGO_TARGET_DIR:-$HOME/.cache/quorate/target}/node-26/bin:$PATH"
if ! ../scripts/node.sh; then
    # If Node.js is missing, the check is skipped, like other checks whose tool is missing. It fails instead if CI or
    # QUORATE_TEST_REQUIRE is set, or if a build was requested.
    [[ -z "${CI:-}" && "${QUORATE_TEST_REQUIRE:-0}" != 1 && "$what" != build ]] || exit 1
    echo "SKIPPED: $what of the web UI" >&2
    exit 0
fi

install_packages() {
    if [[ ! node_modules/.package-lock.json -nt package-lock.json ]]; then
        npm ci --ignore-scripts --no-audit --no-fund --loglevel error
        touch node_modules/.package-lock.json
    fi
}

install_packages
case "$what" in
    install) ;;
    check) npm run --silent check ;;
    test) npm test --silent ;;
    # Grafana's packages are large, so only this test installs them.
    test-grafana) cd oracle && install_packages && npm test --silent ;;
    test-sign-in) node --test --test-timeout=900000 --test-reporter=spec tests/long/glewlwyd.test.mjs ;;
    build) npm run --silent build ;;
    pictures) npm run --silent pictures ;;
    *)
        sed -n '2,7s/^# \{0,1\}//p' "../scripts/ui.sh" >&2
        exit 2
        ;;
esac
