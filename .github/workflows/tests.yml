# The quick tier runs for each change, and the long tier every night. Both run the scripts that work on any machine.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_TARGET_DIR: /var/cache/quorate/target
  IS_LONG: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # scripts/setup.sh installs Debian's packages. The fault tests create network namespaces and loop devices, and
    # kill processes whose children an init has to reap.
    container:
      image: rust:1.100-trixie
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          # The long tier builds the commit of the last release.
          fetch-depth: ${{ env.IS_LONG == 'true' && '0' || '1' }}
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Keep compiled dependencies
        uses: actions/cache@v4
        with:
          path: |
            /usr/local/cargo/registry
            /var/cache/quorate/target/debug/build/*
            !/var/cache/quorate/target/debug/build/quorate-*
          key: rust-1.100-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}
          restore-keys: rust-1.100-
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest,cargo-deny
      - name: Install the linters, which the image lacks
        run: rustup component add rustfmt clippy
      - name: Fetch the crates of all platforms, whose licences are checked
        run: cargo fetch --locked
      - name: Quick tier
        if: env.IS_LONG != 'true'
        run: .ci/run
      - name: Long tier
        if: env.IS_LONG == 'true'
        # The checkout belongs to another user than the container's, and the long tier asks git for the commit.
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          make test-long
        env:
          CI: "true"
          NEXTEST_PROFILE: ci
      - name: Keep the logs of the long tier's steps
        if: always() && env.IS_LONG == 'true'
        uses: actions/upload-artifact@v4
        with:
          name: long-tier
          path: ${{ env.CARGO_TARGET_DIR }}/long-tier
