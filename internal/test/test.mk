# Tests, linters and benchmarks. The Makefile includes this file, so run make in the repository's root.

.PHONY: test test-rest test-all tools lint unit kubernetes darwin vet-darwin browser modules sim soak fuzz vuln mutants
.PHONY: etcd-proof kubernetes-proof recipes recipe-tools robustness etcd-robustness race e2e chaos-program chaos shortchaos outages
.PHONY: bench bench-peers bench-regions profile scale

STATIC := -exec 'env GOGC=400 GOMEMLIMIT=3GiB' honnef.co/go/tools/cmd/staticcheck@v0.8.2
VULN   := golang.org/x/vuln/cmd/govulncheck@v1.11.0

# The time for each random test of the simulators.
SIMTIME ?= 20s

# With SHORT=-short, tests leave out what takes long and finds few errors: see "Test" in doc/hacking.md.
SHORT ?=

# With REST=1, only the tests run that SHORT leaves out or shortens.
REST ?=

# With RACED set, `make unit` and `make modules` leave out the tests that `make race` runs.
RACED ?=

# A command that runs its arguments without the privileges of root, for `make unit` and `make race`.
UNPRIVILEGED ?=

# The arguments for `go test` that select the tests in the folders $(1), by REST.
tests_in = $(if $(REST),$$($(GO) run ./internal/test/longtests $(1) || echo -no-tests),$(1))

# The same for the tests that opt out of the race detector. Go's cache would miss a change of the programs that they start.
unraced_in = -count=1 $$($(GO) run ./internal/test/longtests -norace $(1) || echo -no-tests)

# Go's default time for the tests of a package, 10 minutes, is too short on a busy machine. `make lint` and `make modules` run vet.
TEST := test -vet=off -timeout 30m

# The packages of the main module. UNITS leaves out the simulators and the tests of whole systems, which have targets of their own.
PACKAGES = $(shell $(GO) list ./... | sed 's|^github.com/ha/doozer|.|')
UNITS    = $(filter-out ./consensus/sim% ./internal/test/nodesim% ./internal/test/e2e ./internal/test/kubernetes,$(PACKAGES))

# Many tests wait for nodes, so more packages run at a time than there are cores.
AT_ONCE = -p $$(($$(getconf _NPROCESSORS_ONLN) + 2))

# The tests of the page and of the clients for other languages that run with SHORT. Chromium takes seconds for each page.
WEB_SHORT := Browser(FollowsTree|Edits|ShowsValuesAsText|ShowsCluster)|(Python|TypeScript)Client|TrackPrograms

# The parts of the test suite, in the order in which they begin. The first one runs alone, since it compiles what most others need. Then
# the longest ones follow.
PARTS      := lint unit e2e browser sim kubernetes mutants
REST_PARTS := api race modules robustness e2e packages unit browser kubernetes darwin shortchaos mutants sim
ALL_PARTS  := lint race e2e packages unit modules browser sim kubernetes mutants robustness shortchaos darwin api

# The Debian packages with the tools that some parts need.
TOOLS := bind9-dnsutils chromium curl dbus dnsmasq-base etcd-client etcd-server fish gcc git gunicorn haproxy iproute2 libc6-dev lintian man-db mypy nginx nodejs openssl perl prometheus python3 python3-etcd3 python3-gevent python3-pytest python3-uvloop rpm shellcheck spin systemd unbound zsh

# The further packages of `make recipes` and `make etcd-proof`.
RECIPE_TOOLS := patroni postgresql python3-etcd python3-idna

# The checkers and tools that Debian lacks, and the folder in which `make tools` installs them.
RUFF         := ruff==0.16.9
NPM_CHECKERS := @biomejs/biome@2.6.11 typescript@5.9.3 @types/node@20.19.0
CONDA_TOOLS  := actionlint==1.7.12 kubernetes-helm==4.2.0 kubernetes-server==1.34.3 kubernetes-client==1.34.3
CHECKERS     ?= /opt/doozer-checkers
export PATH  := $(CHECKERS)/bin:$(PATH)

# Tests need no default.pgo, and with it everything would be compiled once more.
$(ALL_PARTS) vet-darwin soak fuzz recipes maintenance: export GOFLAGS := $(shell $(GO) env GOFLAGS) -pgo=off

# These directories are separate modules, so that Doozer does not depend on what they import.
EXT   := internal/test/ext
PROOF := internal/test/etcd

# The tests that find most errors.
test: export SHORT = -short
test: export REST =
test:
	@$(GO) run ./internal/test/suite $(PARTS)

# The tests that `make test` leaves out.
test-rest: export SHORT =
test-rest: export REST = 1
test-rest:
	@$(GO) run ./internal/test/suite -needs "race=$$($(GO) env CC)" $(REST_PARTS)

# The tests of both targets. A unit test runs once: with the race detector, unless it opts out.
test-all: export SHORT =
test-all: export REST =
test-all: export RACED := $(shell command -v $(firstword $(shell $(GO) env CC)))
test-all:
	@$(GO) run ./internal/test/suite -needs "race=$$($(GO) env CC)" $(ALL_PARTS)

test-rest test-all: export NODE_SIMTIME = 1s

# Install the tools that some tests need, on Debian, as root. Without micromamba, ruff comes by pip, and CONDA_TOOLS are left out.
# A file notes the installed versions, since micromamba can take minutes to load its index.
tools:
	dpkg -s $(TOOLS) >/dev/null 2>&1 || { apt-get update -q && \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $(TOOLS); }
	command -v npm >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends npm
	npm install --global --prefix $(CHECKERS) --ignore-scripts --no-audit --no-fund $(NPM_CHECKERS)
	command -v resolvectl >/dev/null || $(MAKE) $(CHECKERS)/bin/resolvectl
	set -e; cd $(CHECKERS); if command -v micromamba >/dev/null; then \
		grep -qsxF '$(RUFF) $(CONDA_TOOLS)' conda/versions || \
			micromamba create -q -y -p "$$PWD/conda" -c conda-forge --no-deps $(RUFF) $(CONDA_TOOLS); \
		echo '$(RUFF) $(CONDA_TOOLS)' >conda/versions; \
		for tool in ruff actionlint helm kubectl kube-apiserver; do ln -sf ../conda/bin/$$tool bin/; done; \
	else \
		apt-get install -y -q python3-venv; python3 -m venv venv; venv/bin/pip install -q $(RUFF); ln -sf ../venv/bin/ruff bin/; \
		echo 'Some tests need actionlint, helm, kubectl and kube-apiserver. Install micromamba, and run make tools again.' >&2; \
	fi

# systemd-resolved is only unpacked, because its installation replaces /etc/resolv.conf.
$(CHECKERS)/bin/resolvectl:
	set -e; folder=$$(mktemp -d); trap 'rm -rf "$$folder"' EXIT; cd "$$folder"; \
		apt-get download -q systemd-resolved=$$(dpkg-query -W -f '$${Version}' systemd) || \
			{ apt-get update -q && apt-get download -q systemd-resolved; }; \
		dpkg-deb -x *.deb $(CHECKERS)/resolved
	ln -sf ../resolved/usr/bin/resolvectl $@

# Check the Go code of the main module, and the files in other languages.
lint:
	@files=$$("$$($(GO) env GOROOT)/bin/gofmt" -l .) && { [ -z "$$files" ] || { echo "FAIL: run gofmt -w" $$files; false; }; }
	$(GO) vet ./...
	$(GO) run $(STATIC) ./...
	$(GO) run ./internal/test/lint

# The long tests of REST and RACED mostly compute.
unit:
	$(UNPRIVILEGED) $(GO) $(TEST) $(SHORT) $(if $(REST)$(RACED),,$(AT_ONCE)) $(call $(if $(RACED),unraced_in,tests_in),$(UNITS))

# Test the Helm chart. Its pods need root.
kubernetes:
	$(GO) $(TEST) $(SHORT) $(call tests_in,./internal/test/kubernetes)

# Check that the code and its tests compile for macOS.
darwin:
	$(GO) run ./internal/test/typecheck darwin ./...

# Also run vet for macOS, which compiles everything once more.
vet-darwin:
	GOOS=darwin $(GO) vet ./...

# Test the web UI in Chromium, and then the clients for Python and TypeScript.
browser:
	$(GO) -C $(EXT) $(TEST) -p 1 $(if $(SHORT),-run '^Test($(WEB_SHORT))$$') $(if $(REST),-skip '^Test($(WEB_SHORT))$$') ./browser ./clients

# Check the other modules.
modules:
	$(GO) -C $(EXT) vet ./...
	$(GO) -C $(EXT) run $(STATIC) ./...
	$(GO) -C $(EXT) $(TEST) ./bench ./prometheus
	$(GO) -C $(ETCD) vet ./...
	$(GO) -C $(ETCD) run $(STATIC) ./...
	$(GO) -C $(ETCD) $(TEST) $(if $(RACED),$(call unraced_in,$$($(GO) -C $(ETCD) list -f '{{.Dir}}' ./...)),./...)
	$(GO) -C $(PROOF) vet ./...
	$(GO) -C $(PROOF) run $(STATIC) ./...
	$(GO) -C $(PROOF) $(TEST) ./clients ./coredns

# Run the simulators of consensus and of whole nodes: scripts, the same seeds every time, and then new ones.
sim:
	$(GO) $(TEST) $(SHORT) -count=1 -v $(call tests_in,./consensus/sim) -simtime $(SIMTIME)
	$(GO) $(TEST) $(SHORT) -count=1 -v $(call tests_in,./internal/test/nodesim) -simtime $(or $(NODE_SIMTIME),$(SIMTIME))

# Give each simulator fresh seeds for SIMTIME. Several tests take that time each, so there is no timeout.
soak: TEST += -timeout 0
soak: sim
	$(GO) $(TEST) -count=1 ./peer/internal/recovery -run RecoverySimulated -simtime $(SIMTIME)

# Run each fuzz test for FUZZTIME. Go saves a failing input in the package's testdata/fuzz.
fuzz: FUZZTIME ?= 10s
fuzz:
	@tests=$$(git grep -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | sed 's/:func /:/') && [ -n "$$tests" ] || exit; \
	status=0; for test in $$tests; do \
		echo "$$test"; \
		$(GO) -C "$${test%/*}" $(TEST) -run '^$$' -fuzz "^$${test#*:}\$$" -fuzztime $(FUZZTIME) || status=1; \
	done; exit $$status

# Check the two modules of a release for known vulnerabilities. This needs the network.
vuln:
	$(GO) run $(VULN) ./...
	$(GO) -C $(ETCD) run $(VULN) ./...

# Check that the simulator finds planted bugs. With SHORT, only check that they still fit the code.
mutants:
	$(GO) $(TEST) $(SHORT) ./consensus/sim/mutants ./internal/test/nodesim/mutants

# Test doozer-etcd with Kubernetes, and with Patroni and PostgreSQL. This needs RECIPE_TOOLS, and takes half an hour.
etcd-proof: kubernetes-proof
	$(GO) -C $(PROOF) test -count=1 -v -timeout 1h ./patroni

# Run kube-apiserver through faults of a secure cluster, and the storage tests of Kubernetes. This needs `make tools`.
kubernetes-proof:
	$(GO) -C $(PROOF) test -count=1 -v -timeout 1h ./kubernetes

# Run the manual's settings for other programs through outages of Doozer. This needs RECIPE_TOOLS, and takes about 25 minutes.
recipes: FAULTTIME ?= 1m
recipes: export NO_SKIP = 1
recipes:
	$(GO) $(TEST) -count=1 -v ./internal/test/e2e -run TestSiteSurvivesOutage -faulttime $(FAULTTIME)
	$(GO) -C $(PROOF) $(TEST) -count=1 -v ./patroni

# Install RECIPE_TOOLS with the other tools.
recipe-tools: TOOLS += $(RECIPE_TOOLS)
recipe-tools: tools

# Run etcd's own checker against doozer-etcd, once for each kind of traffic.
robustness:
	$(GO) -C $(EXT) $(TEST) ./robustness

# Run that checker RUNS times, each time on a new cluster with two faults, and end at the first failure. Further options go into
# ROBUSTNESS, as in ROBUSTNESS="-at-once 1".
etcd-robustness: RUNS ?= 200
etcd-robustness:
	$(GO) -C $(EXT)/robustness test -vet=off -timeout 0 -run TestInARow -runs $(RUNS) $(ROBUSTNESS)

# Only the race detector needs cgo. The programs that its tests build share their packages with those of the other parts.
# In virtual time, Go 1.26's detector can crash when two threads run timers that are due at once (https://go.dev/issue/78156).
# So packages get one thread, except those that have few such timers and share much between threads.
race: THREADED := ./proto ./server ./store
race: RACE := -race -exec 'env CGO_ENABLED=$(shell $(GO) env CGO_ENABLED) GORACE=atexit_sleep_ms=0'
race:
	CGO_ENABLED=1 $(UNPRIVILEGED) $(GO) $(TEST) $(RACE) $(AT_ONCE) -cpu 1 $(filter-out $(THREADED),$(PACKAGES))
	CGO_ENABLED=1 $(UNPRIVILEGED) $(GO) $(TEST) $(RACE) $(THREADED)
	CGO_ENABLED=1 $(GO) -C $(ETCD) $(TEST) $(RACE) ./...

# Test real processes.
e2e:
	$(GO) $(TEST) $(SHORT) $(call tests_in,./internal/test/e2e)

chaos-program:
	$(GO) build -o bin/ ./internal/test/chaos

# Test real processes under a storm of faults, each host in a network namespace of its own. That needs
# Linux and root; otherwise there are fewer faults. Options go into CHAOS, as in CHAOS="-seed 1 -nodes 3".
chaos: product chaos-program
	./bin/chaos $(CHAOS)

shortchaos:
	$(GO) build -o bin/test/ ./internal/test/chaos ./cmd/doozerd ./cmd/doozer-backup
	./bin/test/chaos -doozerd ./bin/test/doozerd -nodes 3 -time 12s -timeout 1s $(CHAOS)
	./bin/test/chaos -doozerd ./bin/test/doozerd -recoveries 5 -round 3 -longest 1s -bound 30s

# Outages that cost a majority of the nodes their memory, for half an hour. The second run has a larger tree.
outages: product chaos-program
	./bin/chaos -recoveries 200 $(CHAOS)
	./bin/chaos -recoveries 10 -tree 100MB -bound 5s $(CHAOS)

# Measure the tables of doc/dev/bench-appendix.md, and derive those of doc/bench.md and the README. A simulated network needs
# root: BENCHFLAGS='-without failover,sick,regions' leaves those tables out. BENCHFLAGS='-only NAME' measures one table.
bench: build
	./bin/doozer-bench -o doc/bench.md -readme README.md $(BENCHFLAGS)

# Measure only the tables that compare Doozer with etcd.
bench-peers: build
	./bin/doozer-bench -peers -o doc/bench.md -readme README.md $(BENCHFLAGS)

# Measure Doozer and etcd across zones and regions, as root. This only prints, since doc/bench.md is from one build.
bench-regions: build
	./bin/doozer-bench -only regions

# Record which code of doozerd takes the processor time. The Go compiler optimizes that code.
profile: build
	./bin/doozer-bench -profile cmd/doozerd/default.pgo

# Measure operations in small and in large stores, and write the table in doc/dev/bench-appendix.md.
scale: build
	./bin/doozer-bench -only growth -o doc/bench.md
