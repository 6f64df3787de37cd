# Defines the deb and rpm packages for https://nfpm.goreleaser.com.
# deploy/release replaces the placeholders between @ signs.
name: ostraka
arch: @ARCH@
platform: linux
version: @VERSION@
section: net
priority: optional
maintainer: Ostraka maintainers
description: |
  S3-compatible, erasure-coded object store
  Serves the S3 API from the disks of one machine or a cluster. Objects are split
  into erasure-coded shards, so that data survives disk and machine failures.
license: Apache-2.0
contents:
  - {src: "@OUT@/ostraka", dst: /usr/bin/ostraka, file_info: {mode: 0755}}
  - {src: deploy/systemd/ostraka.service, dst: /usr/lib/systemd/system/ostraka.service}
  - {src: deploy/systemd/ostraka-generator, dst: /usr/lib/systemd/system-generators/ostraka-generator, file_info: {mode: 0755}}
  - {src: deploy/package/ostraka.yaml, dst: /etc/ostraka/ostraka.yaml, type: "config|noreplace"}
  - {src: deploy/package/needrestart.conf, dst: /etc/needrestart/conf.d/ostraka.conf, type: config, packager: deb}
  - {src: "@OUT@/man", dst: /usr/share/man/man1, type: tree}
  - {src: "@OUT@/completions/bash", dst: /usr/share/bash-completion/completions/ostraka}
  - {src: "@OUT@/completions/zsh", dst: /usr/share/zsh/vendor-completions/_ostraka}
  - {src: "@OUT@/completions/fish", dst: /usr/share/fish/vendor_completions.d/ostraka.fish}
  - {src: LICENSE, dst: /usr/share/doc/ostraka/copyright}
  - {src: "@OUT@/licenses/THIRD-PARTY-LICENSES.txt", dst: /usr/share/doc/ostraka/THIRD-PARTY-LICENSES.txt}
  - {src: CHANGELOG.md, dst: /usr/share/doc/ostraka/CHANGELOG.md}
scripts:
  postinstall: deploy/package/postinstall
  preremove: deploy/package/preremove
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]
