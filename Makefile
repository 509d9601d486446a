# Everything a person needs to build, run and test Quorate. `make` alone lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Outside the checkout, so that all clones on a machine share one build of RocksDB.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/quorate/target
# Only bash expands the tilde in `make CARGO_TARGET_DIR=~/big`. Cargo would make a folder of that name.
override CARGO_TARGET_DIR := $(patsubst ~/%,$(HOME)/%,$(CARGO_TARGET_DIR))
# scripts/node.sh fills the first folder if the machine's Node.js is too old.
export PATH := $(CARGO_TARGET_DIR)/node-26/bin:$(PATH):$(HOME)/.cargo/bin

# More arguments for `quorate dev`, the example or the benchmarks: make run ARGS="--nodes 5"
ARGS ?=
# Where `make install` puts the binary: into $(PREFIX)/bin.
PREFIX ?= $(HOME)/.local
# Where `make package` and `make dist` put their files.
OUT ?= $(CARGO_TARGET_DIR)/package
# With PROFILED=1, `make install` and `make package` take the binary of `make profiled`.
PROFILED ?=
# With OPTIMISE=0, our crates are not optimised. They compile far sooner, which suits editing: make test-query OPTIMISE=0
OPTIMISE ?= 1
export QUORATE_OPTIMISE := $(OPTIMISE)

# Never a `--release`: the `dev` profile is the one that is tested, see Cargo.toml.
CARGO := scripts/cargo.sh
LOCKED := --locked
# Builds the programs that follow it as `--bin NAME`. With the features of the whole workspace, they all share one build.
BUILD := $(CARGO) build $(LOCKED) --workspace
PHASE := scripts/phase.sh
PROGRAMS := $(CARGO_TARGET_DIR)/debug
QUORATE := $(PROGRAMS)/quorate
PROFILED_BINARY := $(CARGO_TARGET_DIR)/profiled/quorate-profiled
SHIPPED := $(if $(PROFILED),$(PROFILED_BINARY),$(QUORATE))

.PHONY: help
help: ## List the targets
	@sed -n 's/^\([a-z%-]*\):.*## \(.*\)/  make \1\t\2/p' Makefile | expand -t 20

.PHONY: run
run: ## Build, then start a cluster of three nodes on this machine; Ctrl-C stops it
	@scripts/setup.sh build
	@scripts/first-build.sh
	@$(BUILD) --bin quorate
	@exec "$(QUORATE)" dev $(ARGS)

.PHONY: example
example: ## Start a small shop that sends metrics, logs and traces to the cluster of `make run`, and that you can break
	@scripts/setup.sh example
	@exec scripts/shop.sh $(ARGS)

.PHONY: build
build: ## Build the quorate binary and print where it is
	@scripts/setup.sh build
	@scripts/first-build.sh
	@$(BUILD) --bin quorate
	@echo "$(QUORATE)"

.PHONY: profiled
profiled: ## Build a binary that needs less CPU, and print where it is; compiles Quorate twice more
	@scripts/setup.sh test
	@scripts/profiled.sh

.PHONY: dist
dist: ## Build the files of a release from that binary: tarball, Debian package, image and chart (as root): make dist OUT=dist
	@scripts/setup.sh image
	@$(MAKE) --no-print-directory profiled
	@scripts/portable.sh "$(PROFILED_BINARY)"
	@scripts/dist.sh "$(PROFILED_BINARY)" "$(OUT)"

.PHONY: install
install: $(if $(PROFILED),profiled,build) ## Put the binary into ~/.local/bin (or PREFIX=... /bin)
	@install -D -m 755 "$(SHIPPED)" "$(PREFIX)/bin/quorate"

.PHONY: package
package: $(if $(PROFILED),profiled,build) ## Make a Debian package of the binary, with unit and completions: make package OUT=dist
	@scripts/package.sh "$(SHIPPED)" "$(OUT)"

# The program that builds images: buildah, podman or docker.
ENGINE ?= buildah
IMAGE ?= localhost/quorate

.PHONY: image
image: $(if $(PROFILED),profiled,build) ## Build a container image of the binary, without a base image: make image ENGINE=docker IMAGE=NAME
	@if [[ "$(ENGINE)" == buildah ]]; then scripts/setup.sh image; fi
	@scripts/image.sh "$(SHIPPED)" "$(IMAGE)" $(ENGINE)

# The node and the simulation with planted bugs, which share raft-log and storage. Only our crates are built again.
.PHONY: quorate-mutant
quorate-mutant:
	@$(BUILD) --config .cargo/mutants.toml --features quorate-node/mutants,quorate-sim/mutants --bin quorate-mutant --bin sim-mutant

.PHONY: sim
sim: ## Simulate clusters under faults, seed by seed: make sim ARGS="--seed 482"
	@scripts/setup.sh build
	@$(BUILD) --bin sim
	@exec "$(PROGRAMS)/sim" $(ARGS)

.PHONY: mutants
mutants: ## Run every planted bug, and print which checker caught it: make mutants ARGS="--repeat 3"
	@scripts/setup.sh test
	@$(MAKE) --no-print-directory quorate-mutant
	@$(BUILD) --bin mutants
	@exec "$(PROGRAMS)/mutants" $(ARGS)

# What tests need is installed, so none may skip itself.
test test-long test-conda test-senders test-grafana test-sign-in test-kubelet: export QUORATE_TEST_REQUIRE := 1

# The runner comes last, so that its summary is the last line. The web UI is tested with the program that was built for
# the runner. BESIDE names a target to run at the same time as the web UI's tests.
.PHONY: test
test: export QUORATE_SIM_SECONDS ?= 20
test: ## Run the quick tests: all unit tests, the simulation, the web UI, and a cluster test of each capability
	@scripts/setup.sh test
	@$(PHASE) build scripts/run-tests.sh --no-run
	@$(PHASE) "test-ui $(BESIDE)" $(MAKE) --no-print-directory --jobs=2 --output-sync=target test-ui $(BESIDE)
	@$(PHASE) tests scripts/run-tests.sh

SHOP_PACKAGES := $(CARGO_TARGET_DIR)/python/$(shell cat examples/shop/requirements.txt examples/traces/python/requirements-check.txt | cksum | cut -d' ' -f1)

.PHONY: test-ui
test-ui: ## Run the tests of the web UI, against the binary of `make build`
	@scripts/setup.sh example
	@scripts/examples.sh shop "$(SHOP_PACKAGES)"
	@scripts/ui.sh test

.PHONY: test-grafana
test-grafana: ## Compare the values that dashboards show with those of Grafana's npm packages
	@scripts/ui.sh test-grafana

# Glewlwyd would start as a daemon, so it is only unpacked.
PROVIDER_PACKAGES := glewlwyd sqlite3
PROVIDER := $(CARGO_TARGET_DIR)/debian/$(shell echo $(PROVIDER_PACKAGES) | cat - /etc/debian_version 2>/dev/null | cksum | cut -d' ' -f1)

.PHONY: test-sign-in
test-sign-in: export QUORATE_TEST_GLEWLWYD := $(PROVIDER)
test-sign-in: ## Sign in at Glewlwyd, a second real OpenID provider, with the binary of `make build`; needs Debian
	@scripts/setup.sh test
	@scripts/unpack-debian.sh "$(PROVIDER)" $(PROVIDER_PACKAGES)
	@scripts/ui.sh test-sign-in

# The runner has the steps, and builds what they need.
.PHONY: test-long
test-long: export QUORATE_SIM_SECONDS ?= 300
test-long: ## Run the long tier, or continue it on this commit (as root): make test-long ARGS="--afresh mix upgrade"
	@scripts/setup.sh test
	@scripts/setup.sh image
	@$(BUILD) --bin long-tier
	@exec "$(PROGRAMS)/long-tier" --release "$(RELEASE)" $(if $(FROM),--from "$(FROM)") $(ARGS)

# These tests are not part of `make test`, which has to work without micromamba. They are ignored, and their names begin
# with conda_.
CONDA_PACKAGES := kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 grpcurl=1.9.3 minio-server=2025.01.20.14.49.07 rclone=1.73.3 traefik=3.7.1
CONDA := $(CARGO_TARGET_DIR)/conda/$(shell echo $(CONDA_PACKAGES) | cksum | cut -d' ' -f1)
EXAMPLE_PACKAGES := $(CARGO_TARGET_DIR)/python/$(shell cat examples/traces/python/requirements*.txt | cksum | cut -d' ' -f1)

.PHONY: test-conda
test-conda: export QUORATE_TEST_PYTHONPATH := $(EXAMPLE_PACKAGES)
test-conda: ## Run the tests that need programs from conda-forge: Kubernetes's API server, Helm, grpcurl, MinIO, rclone, Traefik; needs micromamba
	@scripts/setup.sh test
	@scripts/conda.sh "$(CONDA)" $(CONDA_PACKAGES)
	@scripts/examples.sh traces "$(EXAMPLE_PACKAGES)"
	@PATH="$$PATH:$(CONDA)/bin" $(CARGO) test $(LOCKED) --workspace --test main -- --ignored conda_

DNS_PACKAGE := coredns=1.8.4
DNS := $(CARGO_TARGET_DIR)/conda/$(subst =,-,$(DNS_PACKAGE))

.PHONY: test-kubelet
test-kubelet: ## Run the Helm chart under a real kubelet, on IPv4 and IPv6 (as root): make test-kubelet ARGS=on_ipv6; needs micromamba
	@scripts/setup.sh test
	@scripts/setup.sh image
	@scripts/setup.sh cluster
	@scripts/conda.sh "$(CONDA)" $(CONDA_PACKAGES)
	@scripts/conda.sh "$(DNS)" $(DNS_PACKAGE)
	@scripts/ui.sh install
	@PATH="$$PATH:$(CONDA)/bin:$(DNS)/bin" $(CARGO) test $(LOCKED) --workspace --test main -- --ignored --nocapture \
		--test-threads 1 --skip ::child_ $(or $(ARGS),real_kubelet:: --skip ::manual_)

# rsyslog and syslog-ng conflict as packages and would start as daemons, so they are only unpacked.
SHIPPER_PACKAGES := rsyslog rsyslog-elasticsearch syslog-ng-core syslog-ng-mod-http syslog-ng-scl
SHIPPERS := $(CARGO_TARGET_DIR)/debian/$(shell echo $(SHIPPER_PACKAGES) | cat - /etc/debian_version 2>/dev/null | cksum | cut -d' ' -f1)
SENDER_PACKAGES := $(CARGO_TARGET_DIR)/python/$(shell cat examples/logs/python/requirements.txt examples/traces/python/requirements-check.txt | cksum | cut -d' ' -f1)

.PHONY: test-senders
test-senders: export QUORATE_TEST_SHIPPERS := $(SHIPPERS)
test-senders: export QUORATE_TEST_PYTHONPATH := $(SENDER_PACKAGES)
test-senders: ## Run the recipes of examples/logs with real senders, while a node is killed and one responds with 503; needs Debian
	@scripts/setup.sh test
	@scripts/unpack-debian.sh "$(SHIPPERS)" $(SHIPPER_PACKAGES)
	@scripts/examples.sh logs "$(SENDER_PACKAGES)"
	@$(CARGO) test $(LOCKED) --workspace --test main -- --ignored log_senders::

# With quorate-features, dependencies have the features of the program, so Cargo compiles none of them again.
.PHONY: test-%
test-%: ## Run the quick tests of one crate: make test-storage ARGS=FILTER
	@scripts/setup.sh test
	@if [[ "$*" == jepsen-like-tests ]]; then $(BUILD) --bin quorate; fi
	@$(CARGO) test $(LOCKED) --package quorate-$* --package quorate-features -- $(ARGS)

# Planted bugs are plain `if`s, which every build compiles. Only lib/fault has code that depends on the feature.
.PHONY: check
check: ## Check format, lints, documentation, import direction and licences; changes nothing
	@scripts/setup.sh build
	@$(PHASE) format $(CARGO) fmt --all --check
	@$(PHASE) checks $(CARGO) test $(LOCKED) --package quorate-checks --package quorate-features --quiet
	@$(PHASE) clippy $(CARGO) clippy $(LOCKED) --workspace --all-targets -- -D warnings
	@$(CARGO) clippy $(LOCKED) --package quorate-fault --features mutants -- -D warnings
	@if command -v cargo-deny >/dev/null; then $(CARGO) deny --offline check bans licenses sources; fi
	@$(PHASE) "lints and types of the web UI" scripts/ui.sh check

.PHONY: rustdoc
rustdoc: ## Build the documentation of all crates, and fail for a broken link in it
	@scripts/setup.sh build
	@RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(LOCKED) --workspace --no-deps

.PHONY: ui
ui: ## Build the web UI that nodes serve, after a change in ui/
	@scripts/ui.sh build

.PHONY: reference
reference: ## Write the references of configuration, commands and metrics, and the example configuration, from the code
	@scripts/setup.sh test
	@QUORATE_REGENERATE=1 $(CARGO) test $(LOCKED) --workspace --tests -- reference::

.PHONY: pictures
pictures: build ## Take the README's picture of the web UI again, from a cluster that gets samples
	@scripts/ui.sh pictures

.PHONY: fix
fix: ## Format, and let clippy repair what it can
	@scripts/setup.sh build
	@$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@$(CARGO) fmt --all

.PHONY: jepsen
jepsen: ## Run real clusters under faults for 90 minutes: make jepsen ARGS="--minutes 10 --mixes power"
	@scripts/setup.sh test
	@$(BUILD) --bin quorate --bin jepsen
	@$(if $(findstring archive,$(ARGS))$(findstring crash-points,$(ARGS)),$(MAKE) --no-print-directory quorate-mutant)
	@exec "$(PROGRAMS)/jepsen" --out "$(CARGO_TARGET_DIR)/jepsen-runs" $(ARGS)

.PHONY: availability
availability: ## Measure service while links are cut or slow (as root): make availability ARGS="cuts --three 5 --five 0"
	@scripts/setup.sh test
	@$(BUILD) --bin quorate --bin availability
	@exec "$(PROGRAMS)/availability" --out "$(CARGO_TARGET_DIR)/availability-runs" $(ARGS)

.PHONY: fuzz
fuzz: ## Fuzz each target for 60 seconds, or some for longer: make fuzz ARGS="3600 influx rule-file"
	@scripts/setup.sh build
	@scripts/fuzz.sh $(or $(ARGS),60)

# $(call benchmark,SUBCOMMAND,WHAT_SETUP_INSTALLS)
define benchmark
@scripts/setup.sh $(2)
@$(BUILD) --bin quorate --bin bench
@exec "$(PROGRAMS)/bench" $(1) $(ARGS)
endef

.PHONY: bench
bench: ## Measure paced writes, scraping, an idle node, disk and saturated writes, beside VictoriaMetrics and Prometheus
	$(call benchmark,cost,bench)

.PHONY: bench-turns
bench-turns: ## Measure what TLS adds to the cost of a sample, or another build: make bench-turns ARGS=old/quorate
	$(call benchmark,turns,build)

.PHONY: bench-queries
bench-queries: ## Measure how long queries over an hour of 48,000 series take, beside VictoriaMetrics and Prometheus
	$(call benchmark,queries,bench)

.PHONY: bench-nodes
bench-nodes: ## Measure the same writes and requests on 3, 6 and 9 nodes: CPU time, memory and bytes between nodes
	$(call benchmark,nodes,build)

.PHONY: bench-dashboard
bench-dashboard: ## Measure 30 panels over a day: make bench-dashboard ARGS="--series 96000"
	$(call benchmark,dashboard,bench)

.PHONY: bench-protocols
bench-protocols: ## Measure the CPU time of a sample by OpenTelemetry, Influx and Graphite, beside VictoriaMetrics
	$(call benchmark,protocols,bench)

.PHONY: bench-transfer
bench-transfer: ## Measure the move of a shard of 2 GB whose receiver is killed at half: bytes sent, memory and rate
	$(call benchmark,transfer,build)

.PHONY: bench-backup
bench-backup: ## Measure backups of 0.5 and 5 GB to a directory, and their restores: rate, memory, delay of writes, bytes of later ones
	$(call benchmark,backup,build)

.PHONY: bench-archive
bench-archive: ## Measure the archive, each figure beside its bar: make bench-archive ARGS="--quick --minio PATH"
	$(call benchmark,archive,build)

.PHONY: bench-year
bench-year: ## Measure memory and restarts after a month and a year of 24,000 series that are replaced daily
	$(call benchmark,year,build)

.PHONY: bench-quarter
bench-quarter: ## Measure queries over 90 days of short-lived pods, beside VictoriaMetrics, and then a deletion
	$(call benchmark,quarter,bench)

.PHONY: bench-rules
bench-rules: ## Measure the CPU time of 10,000 rules over 100,000 series, beside Prometheus
	$(call benchmark,rules,bench)

.PHONY: bench-storm
bench-storm: ## Measure 100,000 alerts that begin in one tick, while the leader of the rules group is killed
	$(call benchmark,storm,build)

.PHONY: bench-notify
bench-notify: ## Measure the CPU time of 10,000 alerts with inhibition and 1,000 silences, beside Alertmanager
	$(call benchmark,notify,bench)

.PHONY: bench-traces
bench-traces: ## Measure what spans cost and how fast they are found: make bench-traces ARGS="--peer PATH"
	$(call benchmark,traces,build)

.PHONY: bench-logs
bench-logs: ## Measure what log lines cost and how fast they are found: make bench-logs ARGS="--peer PATH --loki PATH"
	$(call benchmark,logs,build)

.PHONY: bench-agent
bench-agent: ## Measure what the agent takes to ship a log line: make bench-agent ARGS="--fluent-bit PATH"
	$(call benchmark,agent,build)

.PHONY: bench-analysis
bench-analysis: ## Measure the hit rates and the cost of the analyzer: make bench-analysis ARGS="nab FOLDER"
	$(call benchmark,analysis,build)

.PHONY: differential
differential: ## Compare the results of 10,000 random queries with those of a real Prometheus: make differential ARGS="--seed 7"
	$(call benchmark,differential,bench)

.PHONY: differential-traces
differential-traces: ## Compare the results of 2,500 random TraceQL queries with those of a real Tempo: make differential-traces ARGS="--tempo PATH"
	$(call benchmark,differential-traces,build)

.PHONY: differential-logs
differential-logs: ## Compare the results of 3,000 random LogQL queries with those of a real Loki: make differential-logs ARGS="--loki PATH"
	$(call benchmark,differential-logs,build)

.PHONY: peers
peers: ## Count what Quorate, Prometheus and VictoriaMetrics lose to power cuts and SIGKILL (as root)
	@scripts/setup.sh bench
	@$(BUILD) --bin quorate --bin peers
	@exec "$(PROGRAMS)/peers" $(ARGS)

# The release to upgrade from: a commit that node/tests/released has a folder of, or any other.
RELEASE ?= 312a73d2
# Its program, if it is built already.
FROM ?=

.PHONY: upgrade
upgrade: ## Upgrade three nodes under load, one by one: make upgrade RELEASE=5cbed39 ARGS="--pause 60"
	@scripts/setup.sh test
	@from="$(FROM)"; from="$${from:-$$(scripts/released.sh "$(RELEASE)")}"; \
		$(BUILD) --bin quorate --bin upgrade; \
		exec "$(PROGRAMS)/upgrade" --from "$$from" $(ARGS)

.PHONY: membership
membership: ## Add, drain, remove and kill nodes of an upgraded cluster under load: make membership ARGS="kills --minutes 30"
	@scripts/setup.sh test
	@from="$(FROM)"; from="$${from:-$$(scripts/released.sh "$(RELEASE)")}"; \
		$(BUILD) --bin quorate --bin membership; \
		exec "$(PROGRAMS)/membership" --from "$$from" $(or $(ARGS),load)

.PHONY: setup
setup: ## Install what building, testing and benchmarking need
	@scripts/setup.sh bench

.PHONY: clean-dev
clean-dev: ## Delete the data of `make run`
	@rm -rf -- "$${XDG_DATA_HOME:-$(HOME)/.local/share}/quorate/dev"

# scripts/cargo.sh would first write to a disk that may be full.
.PHONY: clean
clean: ## Delete everything built, RocksDB too, for all checkouts
	@scripts/claim-target.sh
	@cargo clean
