# A tag such as v0.7.0 builds the files of a release for both architectures, and attaches them to a draft.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    # A newer Debian would make the binary need a newer glibc. Buildah needs the privileges.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Check that the tag is the version
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: make dist OUT=dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.runner }}
          path: dist
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: builds
      - name: Join the files of both architectures
        run: |
          mkdir dist
          for build in builds/*; do
            (cd "$build" && sha256sum --check --quiet SHA256SUMS && rm SHA256SUMS)
            cp "$build"/* dist
          done
          (cd dist && sha256sum -- * >../SHA256SUMS)
      - name: Make the draft
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag dist/* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
