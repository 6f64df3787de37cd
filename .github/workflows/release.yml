name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch: # A manual run builds and tests the release files, and publishes nothing.

permissions:
  contents: read

env:
  IMAGE: ghcr.io/${{ github.repository }}
  RELEASE: ${{ github.event_name == 'push' && github.ref_name || 'v0.0.0-trial' }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-node@v5 # The release includes the license texts of npm packages.
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3 # It installs Helm.
      - run: make release VERSION="$RELEASE"
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: dist
          if-no-files-found: error
          retention-days: 7

  check:
    needs: build
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - name: Run the binary
        run: |
          binary=$PWD/dist/ostraka-${RELEASE#v}-linux-$ARCH
          chmod +x "$binary" # Artifacts do not preserve file modes.
          go test -count=1 -v -run '^TestSmoke$' ./integration -args -ostraka "$binary"
      - name: Run the images
        run: |
          tag=${RELEASE#v}
          docker load -i "dist/ostraka-$tag-linux-$ARCH.image.tar"
          docker load -i "dist/ostraka-$tag-compat-linux-$ARCH.image.tar"
          deploy/check-containers "$RELEASE" "ostraka:$tag" "ostraka:$tag-compat"

  publish:
    needs: [ci, check]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    outputs:
      image: ${{ steps.publish.outputs.image }}
      digest: ${{ steps.publish.outputs.digest }}
      compat-digest: ${{ steps.publish.outputs.compat-digest }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: mamba-org/setup-micromamba@v3 # It installs Helm.
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - run: make publish VERSION="$RELEASE"
        id: publish
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}

  # This job is separate so that it can be repeated, which `make publish` cannot once it has succeeded.
  attest:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - uses: actions/attest@v4
        with:
          subject-path: dist/*
      - uses: actions/attest@v4
        with:
          subject-name: ${{ needs.publish.outputs.image }}
          subject-digest: ${{ needs.publish.outputs.digest }}
      - uses: actions/attest@v4
        with:
          subject-name: ${{ needs.publish.outputs.image }}
          subject-digest: ${{ needs.publish.outputs.compat-digest }}
