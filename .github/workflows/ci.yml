name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [test, sim, clients, static, clients-slow, race, race-sim, race-server, release]
    env:
      CI_BASE: ${{ github.event.pull_request.base.sha }} # Pushes and releases run everything.
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases from the history.
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3 # It installs MinIO and its client.
      - uses: actions/cache@v5
        if: startsWith(matrix.part, 'clients')
        with:
          path: ~/.cache/ostraka/releases
          key: releases-${{ hashFiles('go.mod', 'integration/releases_test.go') }}
      # The fault tests mount file systems and create network namespaces, so they need root.
      - run: sudo --preserve-env env "PATH=$PATH" "XDG_CACHE_HOME=$HOME/.cache" .ci/run ${{ matrix.part }}

  dockerfile:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
      - run: docker build --build-arg VERSION=v0.0.0-ci -t ostraka:ci .
      - run: docker build --build-arg VERSION=v0.0.0-ci -t ostraka:ci-compat --target compat .
      - run: deploy/check-containers v0.0.0-ci ostraka:ci ostraka:ci-compat
