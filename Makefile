# `make help` lists the targets. What `make test` does, step by step, is in tests/steps.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
MAKEFLAGS += --no-builtin-rules

CARGO   ?= cargo
PREFIX  ?= /usr
DESTDIR ?=

TARGET  := $(or $(CARGO_TARGET_DIR),target)

# ARCH=arm64 builds for that architecture on another one; see docs/releases.md.
ARCH    :=
ARCHES  ?= amd64 arm64
NATIVE  := $(shell dpkg --print-architecture 2>/dev/null)
CROSS   := $(filter-out $(NATIVE),$(ARCH))
CPU     := $(if $(CROSS),$(or $(if $(filter arm64,$(CROSS)),aarch64),$(error ARCH=$(ARCH): only arm64 is built on another architecture)))
TRIPLE  := $(CPU:%=%-unknown-linux-gnu)
RELEASE := $(TARGET)/$(TRIPLE:%=%/)release
PROGRAMS := two-node-ha two-node-ha-generator two-node-ha-hook

# Paths of the build machine have no place in the programs: panic messages would carry them, and
# the same source would give other bytes in another directory.
CARGO_HOME_DIR := $(or $(CARGO_HOME),$(HOME)/.cargo)
RELEASE_FLAGS  := --remap-path-prefix=$(CARGO_HOME_DIR)=/cargo --remap-path-prefix=$(CURDIR)=/two-node-ha
# RUSTFLAGS replaces the flags of .cargo/config.toml, which has the reason for these.
RELEASE_FLAGS  += -C relro-level=partial -C link-arg=-Wl,-z,now

# For the targets that run the lab: DATASTORE=etcd or k8s-dqlite, API_SERVER=real or stand-in, SNAPD=real, WORKLOADS=1, STORAGE=1.
LAB_SNAP := $(if $(DATASTORE),--datastore $(DATASTORE)) $(if $(API_SERVER),--api-server $(API_SERVER)) \
	$(if $(SNAPD),--snapd $(SNAPD)) $(if $(WORKLOADS),--workloads) $(if $(STORAGE),--storage)
MIXED    := $(if $(strip $(LAB_SNAP) $(SUITE)),,--mixed)

DEMO_BUILD := $(CARGO) build --profile demo --locked $(PROGRAMS:%=-p %) -p two-node-ha-lab
# The nodes' images come first. The compiler then has the processor that booting and forming the cluster leave idle.
DEMO_PACKAGE := nice -n 5 $(DEMO_BUILD) --quiet && \
	RELEASE=$(TARGET)/demo OUT=target/demo-deb DPKG_DEB_COMPRESSOR_LEVEL=0 packaging/build-deb

.PHONY: build
build: ## the three programs, optimised
	@tests/check-rust
	$(if $(CROSS),tests/install-deps arm64,pkg-config --exists libudev || tests/install-deps build)
	$(if $(CROSS),PKG_CONFIG_ALLOW_CROSS=1 PKG_CONFIG_LIBDIR=/usr/lib/$(CPU)-linux-gnu/pkgconfig) \
	RUSTFLAGS="$${RUSTFLAGS:-} $(RELEASE_FLAGS) $(CPU:%=-C linker=%-linux-gnu-gcc)" \
		$(CARGO) build --release --locked $(TRIPLE:%=--target %) $(PROGRAMS:%=-p %)

.PHONY: demo
demo: ## a failover of two real nodes from one TOML file, until the application is back (DATASTORE=etcd|k8s-dqlite|microk8s)
	@tests/check-machine demo $$PPID
	tests/install-deps demo
	$(DEMO_BUILD) --bin two-node-ha-lab
	{ $(DEMO_PACKAGE); } | $(TARGET)/demo/two-node-ha-lab demo --package-follows $(LAB_SNAP)

.PHONY: test
test: ## everything that CI runs (STEPS="format test" for some of it)
	tests/run $(STEPS)

.PHONY: test-all
test-all: ## that and the rest: every cut and pause, the optimised package, more labs; goes on where it was interrupted
	tests/run --tier test-all

.PHONY: quick
quick: ## for a contributor: lint and the quicker tests, without root and without the lab
	@tests/check-rust
	pkg-config --exists libudev || tests/install-deps build
	tests/run --tier quick

.PHONY: docs
docs: ## the manual as a site, in target/manual; renders the man pages into docs/man first
	tests/install-deps docs
	packaging/manual/render
	packaging/manual/build

.PHONY: recording
recording: ## docs/demo.svg, the README's recording of `make demo`
	tests/install-deps recording
	packaging/manual/record

.PHONY: model
model: ## two nodes explored together, with three faults each time (some minutes, some gigabytes)
	TWO_NODE_HA_MODEL_FAULTS=3 TWO_NODE_HA_MODEL_WORLDS=$${TWO_NODE_HA_MODEL_WORLDS:-10000000} \
		$(CARGO) test --locked -p two-node-ha-model two_nodes::with_fencing_every -- --nocapture

.PHONY: mutants
mutants: ## what decides and guards, changed one thing at a time: a test has to fail (a day; goes on where it was ended)
	tests/mutants $(PARTS)

.PHONY: deb
deb: build ## target/deb/two-node-ha_VERSION_ARCH.deb (ARCH=arm64)
	RELEASE=$(RELEASE) $(if $(CROSS),ARCH=$(CROSS) RUN=qemu-$(CPU)) packaging/build-deb

.PHONY: release
release: ## adds the packages to a signed apt repository (KEY=fingerprint REPOSITORY=target/apt ARCHES="amd64 arm64")
	@test -n "$(KEY)" || { echo "name the signing key: make release KEY=FINGERPRINT; see gpg --list-secret-keys" >&2; exit 2; }
	tests/install-deps release
	for arch in $(ARCHES); do $(MAKE) --no-print-directory deb ARCH="$$arch"; done
	packaging/publish "$(KEY)" "$(or $(REPOSITORY),target/apt)" \
		$(ARCHES:%=target/deb/two-node-ha_$$(dpkg-parsechangelog -l packaging/debian/changelog -S Version)_%.deb)

.PHONY: arm64
arm64: ## the package for arm64, whose programs have to answer in an emulator what those of this machine answer
	$(MAKE) --no-print-directory deb
	$(MAKE) --no-print-directory deb ARCH=arm64
	tests/arm64

.PHONY: bench
bench: ## the generator, raft verify, a handler's start and fence-peer, each against its peer in one run
	tests/install-deps test
	tests/bench/generator
	$(CARGO) bench --quiet --locked -p two-node-ha --bench raft
	$(CARGO) bench --quiet --locked -p two-node-ha-hook --bench cold-start
	tests/bench/fence

.PHONY: bench-backup
bench-backup: ## a backup against etcdctl, and a restore against the last release
	tests/install-deps test
	tests/bench/backup

.PHONY: bench-kubernetes
bench-kubernetes: ## status, claims list and an eviction with 500 pods and 200 claims, against 50 and 20
	TWO_NODE_HA_TEST_ALL=1 cargo test -p two-node-ha-agent --lib scale_of -- --nocapture --test-threads=1

.PHONY: bench-snapshot
bench-snapshot: ## a snapshot of a claim against cp -a --reflink (needs root)
	tests/install-deps test
	$(CARGO) bench --quiet --locked -p two-node-ha-repository --bench snapshot \
		--config "target.'cfg(unix)'.runner = ['$(CURDIR)/tests/as-root']"

.PHONY: bench-repository
bench-repository: ## a backup of a claim against restic alone (SIZES="1 10", in GiB; needs root, and twice that on the disk)
	tests/install-deps test
	$(CARGO) bench --quiet --locked -p two-node-ha-repository --bench repository \
		--config "target.'cfg(unix)'.runner = ['$(CURDIR)/tests/as-root']" -- $(or $(SIZES),1 10)

.PHONY: scenarios
scenarios: ## every scenario of the lab in its full length: hours; before a release
	tests/install-deps demo
	$(MAKE) --no-print-directory deb
	$(CARGO) run --quiet --locked -p two-node-ha-lab -- smoke $(LAB_SNAP) --whole

.PHONY: campaign
campaign: ## random faults under writes, on every kind of cluster (DATASTORE=etcd ROUNDS=150 SEED=1 FAULTS=a,b OVERLAP=1 HARMLESS=1 SUITE=bookworm ONLY=round LANES=2); goes on where it was
	tests/install-deps demo
	$(MAKE) --no-print-directory deb
	$(if $(MIXED),tests/released --build)
	$(CARGO) run --quiet --locked -p two-node-ha-lab -- campaign $(MIXED) $(LAB_SNAP) \
		$(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(OVERLAP),--overlap) $(if $(HARMLESS),--harmless) \
		$(if $(SEED),--seed $(SEED)) $(if $(FAULTS),--fault $(FAULTS)) $(if $(SUITE),--suite $(SUITE)) \
		$(if $(ONLY),--only $(ONLY)) $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SIZE),--size $(SIZE)) \
		$(if $(LANES),--lanes $(LANES))

.PHONY: relapses
relapses: ## faults of the past, put back one at a time: the campaign has to find each (25 minutes, once built)
	tests/relapse $(FAULTS)

.PHONY: upgrades
upgrades: ## running clusters of the last release, upgraded to this version under writes
	tests/install-deps demo
	tests/install-deps release
	tests/released

.PHONY: soak
soak: ## hours of service with a power cut each: nothing that the agent and its hooks need may grow (HOURS=8)
	tests/install-deps demo
	$(MAKE) --no-print-directory deb
	$(CARGO) run --quiet --locked -p two-node-ha-lab -- soak $(LAB_SNAP) $(if $(HOURS),--hours $(HOURS))

.PHONY: bench-lab
bench-lab: ## fence handlers against DRBD's own, a resync, takeovers (ORDER='takeover --size 1')
	tests/install-deps demo
	$(MAKE) --no-print-directory deb
	$(if $(filter interruptions clients,$(ORDER)),tests/released --build)
	$(CARGO) run --quiet --locked -p two-node-ha-lab -- bench $(LAB_SNAP) $(ORDER)

.PHONY: lint format scripts clippy licences
lint: format scripts man clippy licences ## format, scripts, man, clippy, licences
format scripts licences: packages-for-test
	tests/run $@
clippy: packages-for-test
	tests/run build-tests

.PHONY: man
man: packages-for-test ## lint of the man pages; read one with `man -l man/two-node-ha.8`
	tests/run $@

.PHONY: packages-for-test
packages-for-test:
	tests/install-deps test

# Only puts files in place, so that `make && sudo make install` compiles nothing as root.
.PHONY: install
install: ## DESTDIR= PREFIX=/usr; after `make`
	@for program in $(PROGRAMS); do \
		test -x "$(RELEASE)/$$program" || { echo "$(RELEASE)/$$program is missing: run 'make' first" >&2; exit 1; }; \
	done
	DESTDIR="$(DESTDIR)" PREFIX="$(PREFIX)" RELEASE="$(RELEASE)" packaging/install

.PHONY: uninstall
uninstall: ## removes what `make install` has installed; configuration and data stay
	DESTDIR="$(DESTDIR)" PREFIX="$(PREFIX)" packaging/install --remove

.PHONY: clean
clean: ## what the build left; the lab's images stay (rm -rf .lab)
	$(CARGO) clean

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-9s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
