# `make` alone lists the targets. `make run` and `make test` need only Go, git and make.
# Other targets use further tools, which they install only in CI or with INSTALL=1 (see .ci/tools).

# `make run` and `make test` must work with macOS's bash 3.2, BSD tools and make 3.81, which ignores
# .SHELLFLAGS.
SHELL := /bin/bash -euo pipefail
.DEFAULT_GOAL := help
.NOTPARALLEL:

# Pebble and the replay overlay depend on internals of the Go runtime, so a Go release works only
# after it has been tested. With any other release, the go command downloads RELEASE_GO and uses it.
# To try the installed release instead, run `make GOTOOLCHAIN=local`.
SUPPORTED_GO := go1.27
RELEASE_GO   := go1.27.5
INSTALLED_GO := $(shell go env GOVERSION 2>/dev/null | sed -E 's/^[^0-9]*(1\.[0-9]+).*/go\1/')
ifeq ($(filter $(SUPPORTED_GO),$(INSTALLED_GO)),)
ifneq ($(origin GOTOOLCHAIN),command line)
$(warning Ostraka needs $(SUPPORTED_GO), so make uses $(RELEASE_GO). If Go cannot download it, install it from https://go.dev/dl/)
export GOTOOLCHAIN := $(RELEASE_GO)
endif
endif

# The binary, tests, linters and tools share one build configuration, and so one build cache.
# Only the race detector needs a second one.
export CGO_ENABLED := 0
export GOFLAGS := $(shell .ci/goflags)
export PATH := $(CURDIR)/bin/tools/bin:$(PATH)
export INSTALL

# The tag of the commit, or else the commit, which the binary reports with the coming release.
VERSION := $(shell git describe --tags --exact-match --match 'v*' --dirty 2>/dev/null || \
	git describe --always --exclude '*' --dirty 2>/dev/null || echo unknown)
MODULE  := github.com/ostraka/ostraka
# Before version 4.4, make does not pass exported variables to $(shell).
PACKAGES = $(or $(shell GOTOOLCHAIN=$(GOTOOLCHAIN) go list ./... 2>/dev/null),$(error `go list ./...` failed; run it to see the cause))
# `go test` starts packages in the given order, so the longest ones come first. See `make slowest`.
LONGEST := $(addprefix $(MODULE)/,server cmd/ostraka/internal/simulation cmd/ostraka/internal/commands \
	object upkeep/rebalance disk sim s3api replication/replicate upkeep/heal cluster metadata node)
UNIT     = $(LONGEST) $(filter-out $(LONGEST) $(MODULE)/integration $(MODULE)/integration/%,$(PACKAGES))
TIME    ?= 10s
SEEDS   ?= 1000000
RUNS    ?= 1000
FROM    ?= 1
CUTS    ?= 300
DATA    ?= data

STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
NFPM        := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.2
CRANE       := github.com/google/go-containerregistry/cmd/crane@v0.22.1
CYCLONEDX   := github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
ACTIONLINT  := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
GOTESTSUM   := gotest.tools/gotestsum@v1.13.0

# $(call gotest,NAME) is `go test` with one line per package and a summary line at the end. It
# saves the results in bin/results/NAME.json and NAME.costs, which `make slowest` reads. With
# COUNT=1, it does not use Go's test cache. An optional second argument is a command that wraps the run.
gotest = mkdir -p bin/results && : >bin/results/$(1).costs && TEST_COSTS="$$PWD/bin/results/$(1).costs" \
	go run $(GOTESTSUM) --format pkgname --format-hide-empty-pkg --hide-summary skipped \
	--jsonfile bin/results/$(1).json --raw-command -- $(2) .ci/test -json

# Matches the names of the simulations.
SIM_TESTS := ^TestSim($$|[A-Z])
# The package of the simulations that run whole servers and the real commands.
COMMAND_SIM := ./cmd/ostraka/internal/simulation

# These packages start no goroutines and share no mutable state, so they skip the race detector.
SEQUENTIAL := auth/awsquery|policy|bucket|internal/(bytesize|devtools/lint|fields)|metadata/record|placement
CONCURRENT  = $(shell printf '%s\n' $(UNIT) | grep -vE '/($(SEQUENTIAL))$$')

# The programs that the integration tests run.
CLIENT_TOOLS := aws chromium npm strace ss nginx slapd haproxy caddy traefik s3cmd s3fs nats-server kcat minio mc pyiceberg rclone restic ntfs-3g

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/ostraka, a static binary
	go build -ldflags '-s -w -X main.version=$(VERSION)' -o bin/ostraka ./cmd/ostraka

.PHONY: build-debug
build-debug: ## build bin/ostraka-debug for a debugger, without optimizations
	go build -trimpath=false -gcflags='all=-N -l' -o bin/ostraka-debug ./cmd/ostraka

.PHONY: run
run: build ## serve S3 on 127.0.0.1:9000 from ./data/d1 to ./data/d4
	mkdir -p $(DATA)/d1 $(DATA)/d2 $(DATA)/d3 $(DATA)/d4
	exec bin/ostraka server '$(DATA)/d{1...4}'

.PHONY: cluster
cluster: build ## run five nodes in three zones and two gateways on 127.0.0.1 to 127.0.0.7, in ./data/cluster
	@exec deploy/cluster bin/ostraka $(DATA)/cluster

.PHONY: check
check: ## format, vet and test the packages with uncommitted changes; BASE=COMMIT also checks the commits since then
	@.ci/check '$(or $(BASE),HEAD)' '$(SIM_TESTS)'

.PHONY: test
test: ## run the unit tests, one seed of the main simulations, and minio-go against the binary; needs only Go
	@$(call gotest,test) -short -parallel 4 -timeout 30m $(UNIT) ./integration ./integration/bench ./integration/evidence ./integration/internal/differential

.PHONY: test-sim
test-sim: ## run all simulations of servers and clusters with their fixed seeds
	@$(call gotest,test-sim,.ci/require-tests) -timeout 60m -run '$(SIM_TESTS)|^TestCluster' ./sim $(COMMAND_SIM)

.PHONY: test-portable
test-portable: ## run `make test test-sim` with the code that replaces Linux system calls on macOS
	GOFLAGS="$$GOFLAGS -tags=portable" $(MAKE) --no-print-directory test test-sim

.PHONY: test-arm64
test-arm64: build ## pass a store back and forth between this binary and an arm64 binary under qemu-user
	@.ci/tools qemu-aarch64
	GOARCH=arm64 go build -ldflags '-s -w' -o bin/ostraka-arm64 ./cmd/ostraka
	go test -count=1 -v -run '^TestSmokeOnARM64$$' ./integration -args -ostraka $(CURDIR)/bin/ostraka -arm64 $(CURDIR)/bin/ostraka-arm64

.PHONY: test-all
test-all: test test-sim lint check-macos clients race race-server ## run the unit tests, linters, real clients, browser, faults and race detector

# CI compiles for the race detector while the client tests wait for their servers.
.PHONY: race-build
race-build:
	@.ci/affected $(CONCURRENT) | CGO_ENABLED=1 xargs -r go list -race -test -deps -export >/dev/null

.PHONY: race race-single race-parallel race-sim
race: race-single race-parallel race-sim ## run the unit tests and simulations under the race detector; CI_BASE=COMMIT skips unaffected packages

# $(call race,COMMAND,FLAGS) tests the packages that the command prints, if any, under the race detector.
race = export CGO_ENABLED=1; packages=$$($(1)); [ -z "$$packages" ] || { $(call gotest,$@) -race -timeout 60m $(2) $$packages; }
RACE_UNITS = $(filter-out $(MODULE)/sim,$(CONCURRENT))

# The nightly targets run the skipped simulations under the race detector.
race-single:
	@.ci/tools cc slapd
	@$(call race,.ci/race single $(RACE_UNITS),-short -cpu 1 -skip '$(SIM_TESTS)|^TestEveryStep')

race-parallel:
	@.ci/tools cc slapd
	@$(call race,.ci/race parallel $(RACE_UNITS),-short)

# CI runs this target at a low priority beside the other stages, so its time limit must cover theirs.
race-sim:
	@.ci/tools cc
	@$(call race,.ci/affected ./sim,-cpu 1 -timeout 80m)

# Matches the integration tests of the features whose concurrent code runs only in the whole server.
FEATURES := Import|Finish|Cutover|Migration|Replica|AutomaticGrant|Failover|Rewind|SameDisks|Broker|Kafka|NATS|AMQP|MinIOEvents|^TestNotifications|^TestStreams|^TestListeners

.PHONY: race-server
race-server: client-tools ## test imports, replication, rewinds, brokers and streams against a binary with the race detector
	@.ci/tools cc
	CGO_ENABLED=1 go build -race -o bin/ostraka-race ./cmd/ostraka
	@rm -rf bin/races && mkdir bin/races
	@export GORACE='log_path=$(CURDIR)/bin/races/report atexit_sleep_ms=0'; code=0; \
	$(call gotest,race-server) -count=1 -parallel 2 -timeout 60m -run '$(FEATURES)' ./integration -args -ostraka $(CURDIR)/bin/ostraka-race $(CLIENTS) || code=1; \
	! grep -rh '' bin/races && exit $$code

.PHONY: client-tools
client-tools:
	@.ci/tools $(CLIENT_TOOLS)
	@! command -v npm >/dev/null || $(MAKE) --no-print-directory -s $(CONSOLE_PACKAGES)

# $(call clients,FLAGS) runs the integration tests that the flags of `go test` select.
clients = $(call gotest,$@) -count=1 -parallel 4 -timeout 60m $(1) ./integration ./integration/powercut -args -ostraka $(CURDIR)/bin/ostraka $(CLIENTS)

.PHONY: clients
clients: build client-tools ## run real clients, a browser, and short fault and power-cut tests against the binary
	@$(call clients,)

# One target skips these tests and the other selects them, so each test belongs to one of the two.
# The exception is TestSmoke, which `make test` runs.
SLOW_TESTS = $(shell grep '^Test' integration/slow-tests.txt | paste -s -d '|' -)

.PHONY: clients-quick clients-slow
clients-quick: build client-tools ## run `make clients` without the tests in integration/slow-tests.txt
	@$(call clients,-skip '^(TestSmoke|$(SLOW_TESTS))$$')
clients-slow: build client-tools ## run only the tests in integration/slow-tests.txt
	@$(call clients,-run '^($(SLOW_TESTS))$$')

.PHONY: slowest
slowest: ## print the CPU time and duration of each package in the last test runs, and the 20 slowest tests
	@.ci/costs
	@echo
	@cat bin/results/*.json | go run $(GOTESTSUM) tool slowest --num 20

.PHONY: skipped
skipped: ## print the tests that the last test runs skipped, with their reasons
	@cat bin/results/*.json | go run ./internal/devtools/skipped

.PHONY: lint
lint: ## check formatting, vet, staticcheck, imports, vulnerabilities, console, chart and scripts
	.ci/lint $(STATICCHECK) $(GOVULNCHECK) $(ACTIONLINT)

.PHONY: check-macos
check-macos: ## build and vet the code for macOS
	.ci/macos

.PHONY: ci
ci: ## run the default stages of .ci/run; installs system packages, so use a disposable machine
	.ci/run

.PHONY: ci-tools
ci-tools:
	@.ci/tools $(CLIENT_TOOLS) cc helm promtool shellcheck zip jq curl
	@$(MAKE) --no-print-directory -s $(CONSOLE_PACKAGES)

# The first seed of a nightly run depends on the date, so that each night covers new schedules.
NIGHTLY_SEED = $(shell date -u +%Y%m%d)0000000

NIGHTLY := $(addprefix nightly-,fuzz sim steps replay long faults chart service platforms ci)

.PHONY: nightly $(NIGHTLY)
nightly: $(NIGHTLY) ## run fuzzing, new simulation seeds and the long tests; takes hours, and needs root and a disposable machine
$(NIGHTLY): export COUNT := 1
nightly-fuzz:
	$(MAKE) --no-print-directory fuzz TIME=1m
nightly-sim:
	$(MAKE) --no-print-directory sim FROM=$(NIGHTLY_SEED) SEEDS=200000 RUNS=50
	CGO_ENABLED=1 .ci/require-tests go test -count=1 -race -cpu 1 -timeout 30m -run '$(SIM_TESTS)' ./metadata $(COMMAND_SIM)
nightly-steps:
	$(MAKE) --no-print-directory steps FROM=$(NIGHTLY_SEED)
	CGO_ENABLED=1 .ci/require-tests go test -count=1 -race -cpu 1 -short -timeout 30m -run '^TestEveryStep$$' $(COMMAND_SIM)
nightly-replay: replay-check
nightly-long: loops integration
nightly-faults: powercut
nightly-chart: chart
nightly-service: service
nightly-platforms: test-portable test-arm64
# nightly-long covers the remaining extra part of .ci/run, clients-slow, at full length.
nightly-ci:
	.ci/run race-server release

.PHONY: loops
loops: ## run the unit tests at full length, without the race detector
	$(call gotest,loops) -timeout 60m -skip '$(SIM_TESTS)' $(UNIT)

.PHONY: sim
sim: ## simulate SEEDS register schedules, then RUNS single nodes and RUNS clusters, starting at seed FROM
	.ci/require-tests go test -count=1 -timeout 0 -v -run '$(SIM_TESTS)' ./metadata -args -seeds $(SEEDS) -from $(FROM)
	.ci/require-tests go test -count=1 -timeout 0 -v -run '$(SIM_TESTS)' ./sim -args -runs $(RUNS) -from $(FROM)
	.ci/require-tests go test -count=1 -timeout 0 -v -run '$(SIM_TESTS)' $(COMMAND_SIM) -args -mutations -runs $(RUNS) -from $(FROM)
	.ci/require-tests go test -count=1 -timeout 0 -v -run '^TestSimCluster$$' ./sim -args -cluster -runs $(RUNS) -from $(FROM)
	.ci/require-tests go test -count=1 -timeout 0 -v -run '^TestSim$$' ./sim -args -liveness -job plan -runs $(RUNS) -from $(FROM)
	.ci/require-tests go test -count=1 -run '^TestPackMutations$$' ./disk -args -mutations
	.ci/require-tests go test -count=1 -run '^TestForkMutations$$' ./node -args -mutations
	for name in Contention Link Bucket Recovery; do \
		.ci/require-tests go test -count=1 -timeout 0 -v -run "^TestSim$${name}Mutations\$$" ./sim -args -planted -from $(FROM) || exit; \
	done

.PHONY: steps
steps: ## fail each file system call of the commands that rewrite drives, with seed FROM
	.ci/require-tests go test -count=1 -timeout 0 -v -run '^TestEveryStep$$' $(COMMAND_SIM) -args -steps.sample 0 -seed $(FROM)

REPLAY = go run ./internal/devtools/replay/replayer $(if $(SIM),-sim '$(SIM)') $(if $(SCHEDULE),-schedule $(SCHEDULE)) \
	$(if $(SCHEDULES),-schedules $(SCHEDULES)) $(if $(ARGS),-args '$(ARGS)') $(if $(OVERLAY),-overlay '$(OVERLAY)') \
	$(if $(KEEP),-keep '$(KEEP)')

.PHONY: replay
replay: ## run a simulation deterministically: SIM=server SEED=147 SCHEDULE=1; TRACE=1 prints its events, SCHEDULES=20 tries 20
	@$(REPLAY) $(if $(SEED),-seed $(SEED)) $(if $(TRACE),-trace)

.PHONY: replay-check
replay-check: RUNS = 1
replay-check: ## check that RUNS seeds (default 1) of each simulation replay exactly, starting at FROM; LOAD=1 adds CPU load
	.ci/require-tests go test -count=1 ./internal/devtools/replay/replayer -args -overlay
	@$(REPLAY) -check -seed $(FROM) -seeds $(RUNS) $(if $(LOAD),-load)

.PHONY: fuzz
fuzz: ## run every fuzz target for TIME (default 10s)
	.ci/fuzz $(TIME) $(UNIT)

LONG := go test -count=1 -timeout 12h -v

# Without -p 1, Go would hold back the output of each package for hours, until the package ends.
.PHONY: integration
integration: build client-tools ## run the client tests at full length: 5 GiB objects, 10,000 parts, 100 kills
	@.ci/tools rabbitmq-server
	$(LONG) -p 1 ./integration ./integration/powercut -args -ostraka $(CURDIR)/bin/ostraka -long $(CLIENTS)

.PHONY: providers
providers: build ## import from and replicate to MinIO, Garage, SeaweedFS and rclone; CLIENTS=-ceph adds Ceph
	@.ci/tools minio garage weed $(if $(findstring -ceph,$(CLIENTS)),ceph-mon ceph-osd radosgw)
	$(LONG) -run '^Test(Providers|ReplicationTo(Garage|SeaweedFS))$$' ./integration -args -ostraka $(CURDIR)/bin/ostraka \
		-long -import-objects 300 -require-providers $(CLIENTS)

# Matches the integration tests that inject a fault.
FAULTS := ^Test(Fault|Flood|Killed|Drive|StartWith|Shards|MoreShards|RecordStore|Identity|WhatCannotServe)

.PHONY: faults
faults: build ## run every fault test at full length; needs root
	@.ci/tools strace ss nginx haproxy
	$(LONG) -run '$(FAULTS)' ./integration -args -ostraka $(CURDIR)/bin/ostraka -long -require-faults

.PHONY: cluster-faults
cluster-faults: build ## kill, pause and partition nodes in network namespaces, and run the cluster guides; needs root
	@.ci/tools aws ss nginx haproxy
	$(LONG) -run '^TestFaultCluster|AsWritten$$' ./integration -args -ostraka $(CURDIR)/bin/ostraka -long -require-faults

.PHONY: chart
chart: build ## install, upgrade and roll back the Helm chart on a real Kubernetes control plane; needs root
	@.ci/tools helm ss etcd kube-apiserver kube-controller-manager
	$(LONG) -run '^TestChart' ./integration -args -ostraka $(CURDIR)/bin/ostraka -long -require-faults

MACHINE := bin/service
# The package manager must take the tested package for an upgrade of every release.
TRIAL_VERSION := 98.0.0
$(MACHINE)/root.img: integration/service/build-root
	@.ci/tools mmdebstrap mkfs.ext4
	integration/service/build-root $(MACHINE)

.PHONY: service
service: $(MACHINE)/root.img $(CONSOLE_PACKAGES) ## test the package and images in a virtual machine with systemd and Docker; RUN=PATTERN selects tests; needs root
	@.ci/tools qemu-system-x86_64 qemu-img mkfs.ext4 minio helm jq
	rm -rf $(MACHINE)/dist
	ARCHES=amd64 CLIENT_FOR= deploy/release v$(TRIAL_VERSION) $(MACHINE)/dist $(NFPM) $(CRANE)
	integration/service/build-files $(MACHINE)/dist $(MACHINE)
	.ci/require-tests $(LONG) -run '$(RUN)' ./integration/service -args -machine $(CURDIR)/$(MACHINE) $(if $(ACCEL),-accel $(ACCEL))

.PHONY: powercut
powercut: build ## cut the power CUTS times under load; POWERCUT='-server ...' tests another server; needs root
	go build -o bin/powercut ./integration/powercut
	bin/powercut -ostraka bin/ostraka -cuts $(CUTS) -nearly-full 33 -v $(POWERCUT)

.PHONY: evidence
evidence: TIME = 2h
evidence: build ## run the fault suites for TIME (default 2h), starting at seed FROM, and print the table for docs/trust.md; runs on one commit add up; needs root
	@.ci/tools ss
	go build -o bin/powercut ./integration/powercut
	@go run ./integration/evidence -time $(TIME) -from $(FROM)

CONSOLE_PACKAGES := console/web/node_modules/.package-lock.json
$(CONSOLE_PACKAGES): console/web/package-lock.json
	cd console/web && npm ci --no-audit --no-fund && touch node_modules/.package-lock.json

.PHONY: console
console: $(CONSOLE_PACKAGES) ## generate the console's API types and build console/dist, which are committed; needs Node 26 or later
	cd console/web && node generate-api.mjs && npm run --silent build

.PHONY: docs
docs: ## regenerate the CLI, configuration and metrics references and the OpenAPI description
	.ci/require-tests go test -count=1 -run 'Reference|OpenAPI|MetricsPage' ./cmd/ostraka/internal/commands ./internal/config ./server -args -update

.PHONY: site
site: ## build the manual as a searchable site in bin/site; SOURCE is the URL of the repository
	@.ci/tools mkdocs
	rm -rf bin/site-source
	go run ./internal/devtools/site -out bin/site-source $(if $(SOURCE),-source '$(SOURCE)')
	mkdocs build --config-file bin/site-source/mkdocs.yml --site-dir $(CURDIR)/bin/site

.PHONY: screenshots
screenshots: build $(CONSOLE_PACKAGES) ## retake the console screenshots in docs/images; takes a few minutes
	node console/web/test/screenshots.mjs bin/ostraka docs/images

.PHONY: bench
bench: bench-peers ## run bench-peers and the Go benchmarks, then measure server CPU per operation on one node and in a cluster
	go test -run '^$$' -bench . -benchtime 200ms $(UNIT)
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -- $(BENCH)
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -cluster

.PHONY: bench-peers
bench-peers: build ## compare with MinIO, SeaweedFS, Garage and versitygw if installed; PEERS='-suites single' shortens the run
	go build -o bin/bench ./integration/bench
	integration/bench/isolated bin/bench -ostraka $(CURDIR)/bin/ostraka -peers $(PEERS)

.PHONY: bench-hard-disks
bench-hard-disks: build ## count I/O at 8+4, and compare with MinIO and the binary BASELINE at 150 IOPS; needs root, minio and mkfs.xfs
	go build -o bin/bench ./integration/bench
	integration/bench/isolated bin/bench -ostraka $(CURDIR)/bin/ostraka -io-counts -file-system ext4 -baseline '$(BASELINE)'
	integration/bench/isolated bin/bench -ostraka $(CURDIR)/bin/ostraka -peers -suites hard-disks -baseline '$(BASELINE)' $(PEERS)

.PHONY: bench-compare
bench-compare: build ## compare this tree with commit BASE in alternating runs; BENCH='--sizes 4KiB' selects workloads
	@[ -n '$(BASE)' ] || { echo 'name a commit: make bench-compare BASE=main~1'; exit 2; }
	rm -rf bin/base.tree && mkdir -p bin/base.tree
	git archive '$(BASE)' | tar -x -C bin/base.tree
	cd bin/base.tree && go build -ldflags '-s -w' -o ../base ./cmd/ostraka
	rm -r bin/base.tree
	go run ./integration/bench -ostraka $(CURDIR)/bin/ostraka -versus $(CURDIR)/bin/base -- $(BENCH)

.PHONY: release
release: $(CONSOLE_PACKAGES) ## build binaries, packages, container images, the chart and checksums of VERSION in ./dist; see deploy/release
	@.ci/tools zip helm jq
	IMAGE='$(IMAGE)' deploy/release '$(VERSION)' dist $(NFPM) $(CRANE) $(CYCLONEDX)

.PHONY: check-release
check-release: check-images ## install and test the package and images in ./dist; needs root and a disposable machine
	@.ci/tools aws
	deploy/check-release dist

.PHONY: check-images
check-images: build ## run compose files and CI jobs that were written for MinIO against the images in ./dist; needs root
	@.ci/tools aws mc curl ss
	$(LONG) -run '^TestReleaseImage' ./integration -args -ostraka $(CURDIR)/bin/ostraka -dist $(CURDIR)/dist -require-faults

.PHONY: publish
publish: ## push the images and chart in ./dist to the repository IMAGE, and attach ./dist to the GitHub release VERSION
	@.ci/tools helm
	deploy/publish '$(VERSION)' dist '$(IMAGE)' $(CRANE)

.PHONY: clean
clean: ## remove build output, but not ./data
	rm -rf bin
