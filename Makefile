# `make` alone lists the targets. Go, git and make are all that has to be there; a C compiler is
# used for the race detector where there is one, and the aws CLI is installed where that is possible.

SHELL      := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
UNIT     = $(shell go list ./... 2>/dev/null | grep -v '/integration')
# The race detector needs cgo and a C compiler.
RACE    := $(shell command -v gcc >/dev/null 2>&1 || command -v cc >/dev/null 2>&1 && echo -race)
TIME    ?= 10s
SEEDS   ?= 1000000
RUNS    ?= 1000
CUTS    ?= 300
DATA    ?= data

STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.9.0
NFPM        := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
CRANE       := github.com/google/go-containerregistry/cmd/crane@v0.22.1
CYCLONEDX   := github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
APIDIFF     := golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*##/\t/' | expand -t 16

.PHONY: build
build: ## build bin/ostraka, one static binary
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/ostraka ./cmd/ostraka

# The packages that the web console is built from, and its browser test runs with.
console/web/node_modules/.package-lock.json: console/web/package-lock.json
	cd console/web && npm ci --no-audit --no-fund && touch node_modules/.package-lock.json

.PHONY: console
console: console/web/node_modules/.package-lock.json ## build the pages of the web console from console/web into console/dist, which is committed; needs Node 20 or later
	cd console/web && npm run --silent build

.PHONY: screenshots
screenshots: build console/web/node_modules/.package-lock.json ## take the pictures of the web console in docs/images anew; some minutes
	node console/web/test/screenshots.mjs bin/ostraka docs/images

.PHONY: run
run: build ## build, and serve S3 on 127.0.0.1:9000 from ./data/d1 … ./data/d4
	mkdir -p $(DATA)/d1 $(DATA)/d2 $(DATA)/d3 $(DATA)/d4
	exec bin/ostraka server '$(DATA)/d{1...4}'

.PHONY: cluster
cluster: build ## build, and run five nodes in three zones and two gateways on 127.0.0.1 … 127.0.0.7 until Ctrl-C, in ./data/cluster
	@exec deploy/cluster bin/ostraka $(DATA)/cluster

.PHONY: test test-race test-sim test-clients
test: test-race test-sim test-clients ## unit tests, a short simulation and real clients: what has to pass before a commit; with -k the others run after one has failed
test-race:
	.ci/stage 'unit and race' 8 $(MAKE) --no-print-directory race
test-sim:
	.ci/stage 'simulation' 3 $(MAKE) --no-print-directory sim-short
test-clients:
	.ci/stage 'clients, faults' 15 $(MAKE) --no-print-directory clients
.NOTPARALLEL:

.PHONY: unit
unit: ## unit tests for each change: without the race detector, long loops sampled
	go test -short -skip '^TestSim' $(UNIT)

.PHONY: loops
loops: ## unit tests with their long loops whole, without the race detector
	go test -timeout 60m -skip '^TestSim' $(UNIT)

.PHONY: race
race: ## unit tests under the race detector (without it where there is no C compiler); the simulations are apart
	@[ -n '$(RACE)' ] || echo 'NOT RUN: the race detector, because there is no C compiler; the tests run without it'
	@.ci/tool slapd slapd 'signing in by LDAP'
	go test -short $(RACE) -timeout 40m -skip '^TestSim' $(UNIT)

.PHONY: sim-short
sim-short: ## both simulations over a slice of seeds, and the mutations that have to be caught, as in CI
	go test $(RACE) -count=1 -timeout 30m -run '^TestSim' ./metadata ./sim

.PHONY: sim
sim: ## the simulations at length: SEEDS schedules of the register (default a million), then RUNS of the whole store, and of a cluster
	go test -count=1 -timeout 0 -v -run '^TestSim' ./metadata -args -seeds $(SEEDS)
	go test -count=1 -timeout 0 -v -run '^TestSim' ./sim -args -runs $(RUNS)
	go test -count=1 -timeout 0 -v -run '^TestSimCluster$$' ./sim -args -cluster -runs $(RUNS)

.PHONY: fuzz
fuzz: ## every fuzz target for TIME each (default 10s)
	.ci/fuzz $(TIME) $(UNIT)

.PHONY: fuzz-short
fuzz-short: ## every fuzz target for two seconds, as in CI
	@$(MAKE) --no-print-directory fuzz TIME=2s

.PHONY: lint
lint: ## gofmt, vet, staticcheck, the import table, names that programs use, known vulnerabilities
	.ci/lint $(STATICCHECK) $(GOVULNCHECK) $(APIDIFF)

.PHONY: clients
clients: build ## minio-go, aws-sdk-go-v2, the aws CLI, a slice of every fault and of the power cuts against the binary
	@.ci/tool aws awscli 'the aws CLI cases'
	@.ci/tool chromium chromium 'pages in a browser'
	@.ci/tool npm npm 'the web console in a browser'
	@$(MAKE) --no-print-directory console/web/node_modules/.package-lock.json || echo 'NOT RUN: the web console in a browser; its packages cannot be installed'
	@.ci/tool strace strace 'the faults that strace injects'
	@.ci/tool ss iproute2 'the nodes in network namespaces'
	@.ci/tool nginx nginx 'the store behind nginx'
	@.ci/tool slapd slapd 'signing in by LDAP'
	@.ci/tool haproxy haproxy 'the store behind HAProxy'
	@.ci/tool s3cmd s3cmd 's3cmd as docs/clients.md has it'
	@.ci/tool s3fs s3fs 's3fs as docs/clients.md has it'
	go test -count=1 -parallel 6 -timeout 40m ./integration/... -args -ostraka $(CURDIR)/bin/ostraka $(CLIENTS)

.PHONY: integration
integration: build ## the same at full length: 1 GiB and 5 GiB objects, 10,000 parts, 100 kills
	@.ci/tool aws awscli 'the aws CLI cases'
	@.ci/tool chromium chromium 'pages in a browser'
	@.ci/tool npm npm 'the web console in a browser'
	@$(MAKE) --no-print-directory console/web/node_modules/.package-lock.json || echo 'NOT RUN: the web console in a browser; its packages cannot be installed'
	@.ci/tool strace strace 'the faults that strace injects'
	@.ci/tool ss iproute2 'the nodes in network namespaces'
	@.ci/tool nginx nginx 'the store behind nginx'
	@.ci/tool slapd slapd 'signing in by LDAP'
	@.ci/tool haproxy haproxy 'the store behind HAProxy'
	@.ci/tool s3cmd s3cmd 's3cmd as docs/clients.md has it'
	@.ci/tool s3fs s3fs 's3fs as docs/clients.md has it'
	go test -count=1 -timeout 12h -v ./integration/... -args -ostraka $(CURDIR)/bin/ostraka -long $(CLIENTS)

# Of package integration, what injects a fault.
FAULTS := ^Test(Fault|Flood|Killed|Drive|StartWith|Shards|MoreShards|RecordStore|Identity|WhatCannotServe)

.PHONY: faults
faults: build ## every fault against the real process at full length; needs root and strace
	@.ci/tool strace strace 'the faults that strace injects'
	@.ci/tool ss iproute2 'the nodes in network namespaces'
	@.ci/tool nginx nginx 'the store behind nginx'
	@.ci/tool haproxy haproxy 'the store behind HAProxy'
	go test -count=1 -timeout 12h -v -run '$(FAULTS)' ./integration -args -ostraka $(CURDIR)/bin/ostraka -long -require-faults

.PHONY: cluster-faults
cluster-faults: build ## kill, stop and cut off nodes in network namespaces of their own, at full length, and follow docs/cluster.md; needs root and ip
	@.ci/tool aws awscli 'the pages that are followed as written'
	@.ci/tool ss iproute2 'the nodes in network namespaces'
	@.ci/tool nginx nginx 'the store behind nginx'
	@.ci/tool haproxy haproxy 'the store behind HAProxy'
	go test -count=1 -timeout 12h -v -run '^TestFaultCluster|AsWritten$$' ./integration -args -ostraka $(CURDIR)/bin/ostraka -long -require-faults

.PHONY: powercut
powercut: build ## cut the power CUTS times (default 300) under load, of this server or POWERCUT='-server …'; needs root
	go build -o bin/powercut ./integration/powercut
	bin/powercut -ostraka bin/ostraka -cuts $(CUTS) -v $(POWERCUT)

.PHONY: bench
bench: build ## stage benchmarks, then server CPU per operation, its ratio to the floor of this machine, and that of a cluster
	go test -run '^$$' -bench . -benchtime 200ms $(UNIT)
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -- $(BENCH)
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -cluster

.PHONY: bench-compare
bench-compare: build ## BASE=REVISION: server CPU, latencies and rates of this tree beside those of another commit, in turn; BENCH='--sizes 4KiB' chooses
	@[ -n '$(BASE)' ] || { echo 'name a commit: make bench-compare BASE=main~1'; exit 2; }
	rm -rf bin/base.tree && mkdir -p bin/base.tree
	git archive '$(BASE)' | tar -x -C bin/base.tree
	cd bin/base.tree && CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o ../base ./cmd/ostraka
	rm -r bin/base.tree
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -versus $(CURDIR)/bin/base -- $(BENCH)

.PHONY: release
release: ## VERSION=v0.1.0: binaries, deb, rpm, container images, clients for macOS and Windows, and their sums in ./dist; ARCHES='amd64 arm64', SIGN_KEY=FILE signs
	@.ci/tool zip zip 'the archives for Windows'
	deploy/release '$(VERSION)' dist $(NFPM) $(CRANE) $(CYCLONEDX)

.PHONY: check-release
check-release: ## install the deb of ./dist and run the image's tree here; needs root, for machines that are thrown away
	@.ci/tool aws awscli 'the released packages'
	deploy/check-release dist

.PHONY: clean
clean: ## remove what was built (not ./data)
	rm -rf bin
