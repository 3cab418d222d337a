# Requires a Rust toolchain. On Debian, the targets install everything else that they need.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

TARGET_DIR = $(if $(CARGO_TARGET_DIR),$(CARGO_TARGET_DIR),target)
DEBUG_BIN = $(abspath $(TARGET_DIR))/debug
RELEASE_BIN = $(abspath $(TARGET_DIR))/release
NEXTEST := $(shell cargo nextest --version > /dev/null 2>&1 && echo yes)
# The directory that contains the conformance fixtures, in any layout.
FIXTURES ?=
# The crates of the benchmarks and the cost fuzzer, which `make test` does not compile.
BENCH_CRATES = pervade-bench pervade-costs
CRATES = --workspace $(BENCH_CRATES:%=--exclude %)

##@ Running
# By default, these targets run a development build, which compiles quickly. RELEASE=1 selects the optimized one.
RELEASE ?=
IS_RELEASE = $(filter-out 0,$(RELEASE))
RUN_PROFILE = $(if $(IS_RELEASE),release,dev)
RUN_BIN = $(if $(IS_RELEASE),$(RELEASE_BIN),$(DEBUG_BIN))
# The directory and size of the `make devnet` network. Starting it again in the same directory resumes the chain.
DEVNET ?= devnet
VALIDATORS ?= 4
# The names of the validators' members. A network of another size numbers them.
MEMBERS ?= $(if $(filter 4,$(VALIDATORS)),vendor carrier shipper auditor)
.PHONY: devnet dev demo pervade
devnet: pervade ## Build and run four validators at http://127.0.0.1:8545 to 8548; RELEASE=1 optimizes them
	exec target/bin/pervade devnet --validators $(VALIDATORS) $(MEMBERS:%=--member %) --dir $(DEVNET) --gateway.webhooks 127.0.0.1:8090

dev: pervade ## Build and run a single development node at http://127.0.0.1:8545
	exec target/bin/pervade node --dev

# One or more of: shipping, tracking, delivery, manufacturing, cold-chain, metering. The default is all of them.
STORY ?=
demo: ## Run the paper's use cases and two agreements on four validators, with real brokers and simulated devices
	scripts/install-deps.sh --tests
	cargo build --profile $(RUN_PROFILE) --package pervade-cli --package pervade-demo
	$(RUN_BIN)/demo $(STORY)

# The link gives the examples and tutorials one path, whichever profile and target directory were used.
pervade: deps ## Build the node, and link it as target/bin/pervade
	cargo build --profile $(RUN_PROFILE) --package pervade-cli
	@mkdir -p target/bin && ln -sf $(RUN_BIN)/pervade target/bin/pervade

##@ Testing
.PHONY: test test-long test-benches test-release test-slow test-upgrade test-mixed test-agreements test-stories test-development test-life test-delivery test-commands test-sinks test-sink-kills test-archive test-triggers test-fresh test-abuse sim mutants fuzz fuzz-costs clients clients-more browser browser-jobs screenshots conformance conformance-iot
# A substring of the names of the tests to run.
ONLY ?=
# Many tests wait for nodes and servers, so more of them run at once than there are cores.
TEST_THREADS ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))
test: test-deps build ## Run the fast tests before a commit, or some of them: make test ONLY=admission
ifeq ($(NEXTEST),yes)
	cargo nextest run $(CRATES) --test-threads $(TEST_THREADS) $(ONLY)
else
	cargo test $(CRATES) --tests --no-fail-fast -- --skip ::long_ --skip ::slow_ $(ONLY)
endif

test-long: test-deps build ## Run the long tests: models, most clusters, and the examples in doc comments
ifeq ($(NEXTEST),yes)
	cargo nextest run $(CRATES) --profile long --test-threads $(TEST_THREADS) $(ONLY)
else
	cargo test $(CRATES) --tests --no-fail-fast -- $(or $(ONLY),::long_) --skip ::slow_
endif
	$(if $(ONLY),,cargo test $(CRATES) --doc)

# With nextest, `--workspace` selects the features with which the dependencies are already compiled.
test-benches: test-deps build-all ## Run the tests of the benchmarks and of the cost fuzzer
ifeq ($(NEXTEST),yes)
	cargo nextest run --workspace --profile benches --test-threads $(TEST_THREADS) $(ONLY)
else
	cargo test $(BENCH_CRATES:%=--package %) --tests --no-fail-fast -- --skip ::slow_ $(ONLY)
endif

test-release: ## Run the checks before a release: five hosts, a fresh Debian, SDK packages, kubo and the larger clients
	.ci/before-release $(ONLY)

test-slow: test-deps ## Run the slow tests: crashes, power losses and large states
ifeq ($(NEXTEST),yes)
	cargo nextest run --workspace --cargo-profile checked --profile slow --no-capture
else
	cargo test --workspace --profile checked --no-fail-fast -- ::slow_ --nocapture --test-threads 1
endif

# The size of the delivery test, and a comma-separated list of its scenarios. The default is all of them.
MESSAGES ?= 1000000
FAULTS ?= 500
SCENARIO ?=
test-delivery: test-deps ## Check that messages reach the chain once and in order despite faults: SCENARIO=mqtt-quorum SEED=N
	cargo build --release --package pervade-cli --package pervade-tests --bins
	$(RELEASE_BIN)/delivery --messages $(MESSAGES) --faults $(FAULTS) $(if $(SEED),--seed $(SEED)) $(if $(SCENARIO),--scenario $(SCENARIO))

test-agreements: deps ## Play random games against each party of an agreement: GAMES=100000 SEED=N
	GAMES=$(or $(GAMES),100000) SEED=$(or $(SEED),0) cargo test --profile checked --package pervade-precompiles --test it -- agreements::games --show-output

COMMANDS ?= 100000
COMMAND_CHECK = ulimit -n $$(ulimit -Hn) && $(RELEASE_BIN)/gateway commands $(if $(SEED),--seed $(SEED))
test-commands: test-deps ## Check the order, repetitions, deadlines and outcomes of commands, with one and three gateways: COMMANDS=N SEED=N
	cargo build --release --package pervade-cli --package pervade-tests --bins
	$(COMMAND_CHECK) --gateways 1,1,1,3,3,3 --devices 64 --count $(COMMANDS) --faults $$(($(COMMANDS) / 200))

test-stories: build ## Take agreements through moves, outages and corrections, on a development node that skips time
	python3 tests/stories/main.py $(DEBUG_BIN)/pervade $(ONLY)

test-development: test-deps build ## Test REST and IPFS reads, ports and skipped time on development networks. kubo needs micromamba
	tests/development/run.sh $(DEBUG_BIN)/pervade networks
	tests/development/run.sh $(DEBUG_BIN)/pervade kubo

EVENTS ?= 30
test-life: SEEDS = 1
test-life: test-deps pervade ## Take a founded consortium through random restarts, restores and rotations: SEED=N SEEDS=N EVENTS=N RELEASE=1, or EVENTS='halt kill:customer'
	python3 tests/life/main.py $(RUN_BIN)/pervade --events '$(EVENTS)' --seeds $(SEEDS) $(SEED:%=--seed %) $(JOBS:%=--jobs %)

test-sinks: test-deps build ## Test sinks, exports and proof bundles against PostgreSQL, a mock Kafka cluster and webhook SDKs
	tests/sinks/run.sh $(DEBUG_BIN)/pervade

KILLS ?= 100
test-sink-kills: test-deps build ## Check the sinks' guarantees while they, the node and their targets are killed: KILLS=100 SEED=N
	tests/sinks/run.sh $(DEBUG_BIN)/pervade kills --kills $(KILLS) $(if $(SEED),--seed $(SEED))

test-archive: test-deps release ## Check the archive with SeaweedFS, DuckDB and ClickHouse while it is killed: READINGS=10000000 SEED=N
	tests/sinks/run.sh $(RELEASE_BIN)/pervade archive $(READINGS:%=--readings %) $(SEED:%=--seed %)

test-triggers: deps ## Compare triggers with their reference model in 100,000 random histories, or in one: SEED=N. TRIGGER_HISTORIES=N sets the number for deliveries
	TRIGGER_SEED=$(SEED) cargo test --workspace --profile checked --test it -- trigger_model::slow_ triggers::histories::slow_ --nocapture

test-upgrade: test-deps ## Take four validators under load to the next protocol version, and sync nodes across it
	cargo test --workspace --profile checked --test it -- upgrade::slow_ --nocapture

test-mixed: test-deps pervade ## Build the previous release, and upgrade its network, devnet and development chain under load
	tests/clients/run.sh --install
	old=$$(tests/releases/build-previous.sh) && tests/releases/mixed/main.py "$$old" $(RUN_BIN)/pervade

# The Debian releases to test on.
RELEASES ?= bookworm trixie
test-fresh: test-deps ## Build, test and package from a clean clone on fresh Debian systems (needs root)
	tests/fresh/run.sh $(RELEASES)

# The duration of each attack, and a substring of the names of the attacks to run.
ABUSE_SECONDS ?= 5
ABUSE ?=
test-abuse: deps ## Run abusive RPC clients against four validators: make test-abuse ABUSE=WebSocket
	cargo build --release --package pervade-cli --package pervade-tests --bins
	$(RELEASE_BIN)/cluster abuse --seconds $(ABUSE_SECONDS) --only "$(ABUSE)"

# A single seed to run. The default is the first SEEDS seeds.
SEED ?=
SEEDS ?= 20000
# A bug to inject, which the simulator must detect: no-sync, signatures-unchecked or f-plus-one.
MUTANT ?=
# Without `--package`, Cargo uses the features with which the dependencies are already compiled.
sim: deps ## Run the deterministic consensus simulator: make sim, or make sim SEED=N
	cargo run --release --bin sim -- $(if $(SEED),--seed $(SEED),--seeds $(SEEDS)) $(if $(MUTANT),--mutant $(MUTANT))

MUTANTS ?= 100
mutants: test-deps ## Count the random changes to the consensus code that its tests catch: MUTANTS=100 SEED=N ONLY=REGEX
	tests/mutants/run.sh --count $(MUTANTS) $(SEED:%=--seed %) --only '$(ONLY)'

# The targets in tests/fuzz, and the time to spend on each.
FUZZ ?= genesis consensus payload mapping attestation
FUZZ_SECONDS ?= 60
FUZZ_CORPUS = $(TARGET_DIR)/fuzz
fuzz: deps ## Run the fuzzers: make fuzz FUZZ=payload FUZZ_SECONDS=600
	cargo fuzz --version > /dev/null 2>&1 || cargo install --locked cargo-fuzz
	tests/fuzz/seeds.sh $(FUZZ_CORPUS)
	for target in $(FUZZ); do \
		cargo fuzz run --fuzz-dir tests/fuzz --sanitizer none "$$target" "$(FUZZ_CORPUS)/$$target" -- -max_total_time=$(FUZZ_SECONDS) -max_len=32768 \
			-timeout=10 -print_final_stats=1; \
	done

# The directory of the cost fuzzer. A later run continues from its inputs.
COSTS ?= $(TARGET_DIR)/costs
# `--workspace` selects the features with which the dependencies are already compiled. With so much coverage, the
# entropic schedule of libFuzzer would take half of the time.
fuzz-costs: deps ## Search for inputs that cost a node more than their gas: make fuzz-costs FUZZ_SECONDS=3600
	cargo build --release --workspace --bin costs
	RUSTC_WORKSPACE_WRAPPER=$(abspath tests/costs/instrument) \
		cargo build --release --workspace --bin cost-fuzzer --features pervade-costs/libfuzzer-sys
	$(RELEASE_BIN)/costs $(COSTS) prepare
	cd $(COSTS) && $(RELEASE_BIN)/cost-fuzzer corpus seeds -max_total_time=$(FUZZ_SECONDS) -max_len=500000 \
		-timeout=60 -rss_limit_mb=4096 -entropic=0 -mutate_depth=2 -verbosity=0 -print_funcs=0 -print_final_stats=1
	$(RELEASE_BIN)/costs $(COSTS) climb $$(($(FUZZ_SECONDS) / 10))
	$(RELEASE_BIN)/costs $(COSTS) report

clients: build ## Test third-party clients: ethers, viem, web3.py, cast and Safe, and the SDKs
	tests/clients/run.sh $(DEBUG_BIN)/pervade

clients-more: build ## Test the larger clients (forge, Hardhat, node-wot, wotpy, Ape, Ponder) and compare 1,000 traces with anvil
	tests/clients/more.sh $(DEBUG_BIN)/pervade

# A directory in which to save a screenshot of each view.
PICTURES ?=
browser: build ## Test the explorer in Chromium against four validators
	tests/clients/run.sh --install
	PERVADE_BIN=$(DEBUG_BIN)/pervade PICTURES=$(abspath $(PICTURES)) \
		$(DEBUG_BIN)/demo --port 0 shipping tracking --then node tests/clients/browser.mjs

browser-jobs: build ## Test the explorer's jobs in English and German: ONLY='owners governance billing shipment pages text dangers'
	tests/clients/run.sh --install
	node tests/clients/explorer/main.mjs $(DEBUG_BIN)/pervade $(ONLY)

screenshots: ## Replace the pictures in docs/pictures with new ones from the browser tests
	mkdir -p $(TARGET_DIR)/pictures && $(MAKE) --no-print-directory browser PICTURES=$(TARGET_DIR)/pictures
	for picture in docs/pictures/*.webp; do cp $(TARGET_DIR)/pictures/$$(basename $$picture) $$picture; done

conformance: deps ## Run the Ethereum conformance tests: make conformance FIXTURES=DIR
	@[ -n "$(FIXTURES)" ] || { echo "specify the fixture directory: make conformance FIXTURES=DIR"; exit 1; }
	cargo run --bin ef-tests -- $(FIXTURES)

conformance-iot: build ## Run third-party test suites for IoT formats: make conformance-iot FIXTURES=DIR
	@[ -n "$(FIXTURES)" ] || { echo "specify the fixture directory: make conformance-iot FIXTURES=DIR"; exit 1; }
	$(DEBUG_BIN)/iot-tests $(FIXTURES)

##@ Benchmarks
BENCHES = scaling components gateway client scheduled gas explorer
.PHONY: bench bench-all bench-build bench-age bench-site bench-sink bench-fleet-soak bench-speed bench-hostile-member $(BENCHES:%=bench-%)
# Another `pervade` binary to compare with, and further options of the benchmark.
BASELINE ?=
BENCH_OPTIONS ?=
bench: test-deps release ## Measure settlement, blocks, transfers and commands: make bench [BASELINE=FILE] [ONLY=shipments]
	tests/clients/run.sh --install
	"$${PERVADE_CLIENTS_VENV:-tests/clients/.venv}/bin/python" tests/users/bench.py $(RELEASE_BIN)/pervade \
		$(BASELINE:%=--baseline %) $(ONLY:%=--only %) $(BENCH_OPTIONS)

bench-speed: test-deps bench-build ## Compare unsigned fleets, reads and transfers with PostgreSQL, anvil, and the binaries RETH and BASELINE
	$(RELEASE_BIN)/bench speed --anvil "$$(tests/install-anvil.sh)" $(RETH:%=--reth %) \
		$(BASELINE:%=--baseline %) $(ONLY:%=--only %) $(BENCH_OPTIONS)

bench-all: bench-build ## Run all other benchmarks
	@mkdir -p $(TARGET_DIR)/bench; failed=; \
	for part in $(BENCHES); do \
		$(MAKE) --no-print-directory bench-$$part 2>&1 | tee $(TARGET_DIR)/bench/$$part.txt || failed="$$failed $$part"; \
	done; \
	echo "results are in $(TARGET_DIR)/bench"; \
	[ -z "$$failed" ] || { echo "these benchmarks failed:$$failed"; exit 1; }

bench-build: deps
	cargo build --release --package pervade-cli --package pervade-bench --bins

bench-scaling: bench-build ## Simulate blocks with 4 to 32 validators, at round-trip times of 1 to 150 ms
	$(RELEASE_BIN)/bench scaling

bench-components: bench-build ## Measure sender recovery, execution, state root and commit
	$(RELEASE_BIN)/bench components

# The number of accounts in the state and of rows in the large table.
ACCOUNTS ?= 1000000
bench-gas: bench-build ## Measure time and disk use per unit of gas for every precompile function
	$(RELEASE_BIN)/bench gas --accounts $(ACCOUNTS) --rows $(ACCOUNTS)

bench-scheduled: bench-build ## Measure blocks with 100,000 scheduled calls waiting and 50,000 due at once
	$(RELEASE_BIN)/bench scheduled

bench-gateway: bench-build ## Measure gateway throughput from MQTT to the chain
	PATH="$$PATH:/usr/sbin" $(RELEASE_BIN)/bench gateway

bench-site: test-deps release ## Measure the traffic, writes and delays of a gateway at a remote site
	tests/site/bench.py $(RELEASE_BIN)/pervade $(BENCH_OPTIONS)

bench-age: test-deps release ## Compare the times of all methods on a chain of a million blocks and on a small one
	tests/clients/run.sh --install
	"$${PERVADE_CLIENTS_VENV:-tests/clients/.venv}/bin/python" tests/age/bench.py $(RELEASE_BIN)/pervade $(BENCH_OPTIONS)

bench-sink: test-deps release ## Measure how fast the PostgreSQL sink catches up
	tests/sinks/run.sh $(RELEASE_BIN)/pervade bench $(BENCH_OPTIONS)

# The duration of the soak test.
MINUTES ?= 30
bench-fleet-soak: bench-build ## Run 100,000 watched devices for MINUTES, and check backlog, fees, memory and state growth
	$(RELEASE_BIN)/bench fleet-soak --minutes $(MINUTES) $(BENCH_OPTIONS)

bench-hostile-member: bench-build ## Check memory and delays on four validators while one member sends the worst inputs for ten minutes
	$(RELEASE_BIN)/bench hostile-member $(addprefix --attacks ,$(wildcard $(COSTS)/attacks.json)) $(BENCH_OPTIONS)

bench-explorer: test-deps bench-build ## Measure the explorer with 100,000 things and 1,200,000 readings
	tests/clients/run.sh --install
	$(RELEASE_BIN)/bench explorer -- node tests/clients/explorer_load.mjs

bench-client: deps ## Measure the code size, heap and stack of the C SDK
	sdk/c/check.sh

##@ Building
.PHONY: build build-all release dist dist-arm64 sdk-packages deps test-deps format lint lint-scripts tidy audit contracts explorer packages reference record-rules help help-all
build: deps ## Build the binaries and tests, without the benchmarks and fuzzers
	cargo build $(CRATES) --bins --tests --examples

build-all: deps ## Build the benchmarks and the cost fuzzer too
	cargo build --workspace --bins --tests --examples

release: deps ## Build the optimized pervade, pervade-gateway and pervade-archiver in target/release
	cargo build --release --package pervade-cli --package pervade-gatewayd --package pervade-archiver

dist: release ## Build the tarball, Debian packages, SBOM and checksums in target/dist
	@scripts/install-deps.sh --dist
	@scripts/dist.sh

ARM = aarch64-unknown-linux-gnu
dist-arm64: deps ## Cross-compile the gateway's Debian package for 64-bit ARM into target/arm64
	@command -v aarch64-linux-gnu-gcc > /dev/null || { echo "install crossbuild-essential-arm64"; exit 1; }
	@scripts/install-deps.sh --dist
	[ -d "$$(rustc --print target-libdir --target $(ARM))" ] || rustup target add $(ARM)
	CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc CXX=aarch64-linux-gnu-g++ \
		cargo build --locked --package pervade-gatewayd --release --target $(ARM)
	mkdir -p $(TARGET_DIR)/arm64
	aarch64-linux-gnu-strip -o $(TARGET_DIR)/arm64/pervade-gateway $(TARGET_DIR)/$(ARM)/release/pervade-gateway
	scripts/materials.sh /dev/null $(TARGET_DIR)/arm64/NOTICES
	NOTICES=$(TARGET_DIR)/arm64/NOTICES DEB_HOST_ARCH=arm64 \
		scripts/deb.sh $(TARGET_DIR)/arm64/pervade-gateway "$$(cargo pkgid pervade-gatewayd | sed 's/.*@//')" $(TARGET_DIR)/arm64

# The SDKs to package.
SDKS ?= rust javascript python
sdk-packages: test-deps build ## Package the SDKs into target/sdk-packages, install each package and run its example
	scripts/sdk-packages.sh $(DEBUG_BIN)/pervade $(SDKS)

deps: ## Install missing build dependencies with apt
	@scripts/install-deps.sh

test-deps:
	@scripts/install-deps.sh --tests

format: ## Format the Rust code
	cargo fmt --all
	cargo fmt --manifest-path sdk/c/Cargo.toml

lint: tidy lint-scripts ## Check formatting, unused dependencies and the lints of every language
	cargo machete --version > /dev/null 2>&1 || cargo install --quiet --locked --debug --target-dir $(TARGET_DIR)/machete cargo-machete@0.9.1
	cargo machete
	cargo clippy --workspace --all-targets -- -D warnings

lint-scripts: ## Lint only Python, JavaScript, TypeScript, shell and Solidity, without compiling Rust
	@scripts/install-deps.sh --lint
	scripts/lint/run.sh

tidy:
	cargo fmt --all --check
	cargo fmt --manifest-path sdk/c/Cargo.toml --check

audit: ## Check the licenses, sources and advisories of dependencies
	scripts/audit.sh

reference: deps ## Regenerate openrpc.json, cli.md, settings.md, and the tables in the reference and the specification
	REWRITE=1 cargo test --workspace --test guards --test server --test bindings --test it reference::

# Each step reads what the previous one wrote.
record-rules: deps ## Record new replay, mapping and billing cases, or with NEW_RULES=1 a deliberate change of behavior
	REPLAY=record cargo test --workspace --test it -- --exact replay::recorded_chains_match_their_scripts
	REWRITE=1 cargo test --workspace --test it -- determinism:: corpus:: --skip ::slow_
	for step in sources fingerprint versions reference; do REWRITE=1 cargo test --workspace --test guards $$step::; done

contracts: ## Recompile the contracts in tests/contracts (needs Node.js)
	tests/clients/run.sh --install
	node tests/clients/compile.mjs

explorer: ## Rebuild explorer/bundle (needs Node.js)
	cd explorer && npm ci --silent && npm run --silent check && npm run --silent build

packages: ## Regenerate the SDKs' ABIs and the Solidity reference (needs Node.js)
	tests/clients/run.sh --install
	node sdk/interfaces.mjs

COMMON = devnet dev demo test lint format dist help-all
help:
	@for target in $(COMMON); do $(MAKE) --no-print-directory help-all | grep "^  make $$target "; done

help-all: ## List all targets, including other test suites, benchmarks and generators
	@awk 'BEGIN { FS = ":.*## " } /^##@/ { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  make %-19s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
