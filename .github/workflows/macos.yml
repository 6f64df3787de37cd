name: macOS

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - name: Add the loopback addresses of the gossip tests
        run: for i in {2..254}; do sudo ifconfig lo0 alias "127.0.0.$i"; done
      - name: Start and stop the server
        run: |
          /usr/bin/make build
          /usr/bin/make run >/dev/null & # The banner contains the root credentials.
          curl --fail --retry 60 --retry-delay 2 --retry-all-errors http://127.0.0.1:9000/-/ready
          kill $!
      - run: /usr/bin/make test test-sim
