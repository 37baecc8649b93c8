name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  results:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: scripts/release_check --status

  files:
    runs-on: ubuntu-24.04
    container:
      image: node:20-bookworm
      options: --init --privileged # for the chroots
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --system safe.directory '*'
      - run: scripts/version --check "${GITHUB_REF_NAME#v}"
      - run: make dist
      - uses: actions/upload-artifact@v7
        with:
          name: files
          path: build-dist/

  image:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: docker build --file Containerfile --tag nixie --tag "nixie:${GITHUB_REF_NAME#v}" .
      - run: docker save nixie | gzip >"nixie-${GITHUB_REF_NAME#v}-image-$(uname -m).tar.gz"
        shell: bash # with pipefail
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: nixie-*-image-*.tar.gz

  start:
    needs: [files, image]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
          path: build-dist
      - run: scripts/packaging/start_programs build-dist

  publish:
    needs: [gate, results, start]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum nixie-*-image-*.tar.gz >>SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes ./*
        env:
          GH_TOKEN: ${{ github.token }}
