# Builds the release archives. A tag also attaches them to a draft release.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  archive:
    strategy:
      fail-fast: false
      matrix:
        # A Linux binary needs the glibc that it was built with, so Linux builds in a container with 2.35.
        # The container is privileged, because the training of `.ci/optimise` runs real programs.
        include:
          - { runner: ubuntu-24.04, image: "ubuntu:22.04" }
          - { runner: ubuntu-24.04-arm, image: "ubuntu:22.04" }
          - { runner: macos-latest, image: "" }
    runs-on: ${{ matrix.runner }}
    container:
      image: ${{ matrix.image }}
      options: --privileged
    steps:
      - name: Install the tools that the container lacks
        if: matrix.image
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl gcc git libc6-dev nginx \
            python3 redis-server
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: llvm-tools
      - name: Build the archive
        run: .ci/release
      - name: Compare the golden digests
        run: .ci/golden target/*/dist/squall
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/archive/*
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: archive
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
