name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: [nightly-fuzz, nightly-sim, nightly-steps, nightly-replay, nightly-long, nightly-faults, nightly-chart, nightly-service, nightly-platforms, nightly-ci]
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
      - uses: mamba-org/setup-micromamba@v3 # It installs MinIO and the Kubernetes control plane.
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}
