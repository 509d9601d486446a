#!/usr/bin/env bash
# Runs the tests of the workspace with nextest if it is installed, or else with Cargo. Both understand the arguments
# --no-run, --no-fail-fast and those after `--`.
set -euo pipefail

cargo=$(dirname "${BASH_SOURCE[0]}")/cargo.sh
if command -v cargo-nextest >/dev/null; then
    exec "$cargo" nextest run --locked --workspace --tests "$@"
fi
# `cargo test` ignores .config/nextest.toml. Without this limit, it would start as many clusters at once as there are
# cores.
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-2}"
exec "$cargo" test --locked --workspace --tests "$@"
