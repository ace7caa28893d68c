# Tests, linters and benchmarks. The Makefile includes this file, so run make in the repository's root.

.PHONY: test test-rest test-all test-ci tools lint lint-modules sources etcd-users unit kubernetes darwin vet-darwin browser modules sim soak fuzz vuln mutants
.PHONY: etcd-proof kubernetes-proof recipes recipe-tools robustness etcd-robustness race e2e chaos-program chaos shortchaos outages
.PHONY: consul kubernetes-versions kubelet kubelet-tools compile vet programs gateway clients more-clients rules bench bench-peers bench-regions scale

# staticcheck must be built by the Go whose code it reads. The name of its folder is its own version.
STATICCHECK := bin/test/$(firstword $(subst :, ,$(shell $(GO) env GOVERSION)))/v0.8.2/staticcheck

STATIC := nice env GOGC=400 GOMEMLIMIT=3GiB $(CURDIR)/$(STATICCHECK)
VULN   := golang.org/x/vuln/cmd/govulncheck@v1.11.0

# How long `make soak` gives fresh seeds to each random test of the simulators, and to each other one.
SIMTIME   ?= 20s
MODELTIME ?= 10s

# With SHORT=-short, tests leave out what takes long and finds few errors: see "Test" in doc/hacking.md.
SHORT ?=

# With REST=1, only the tests run that SHORT leaves out or shortens.
REST ?=

# With FOR_CI=1, parts leave out what CI has no time for: see doc/dev/ci.md.
FOR_CI ?=

# With RACED set, `make unit`, `make programs` and `make gateway` leave out the tests that `make race` runs.
RACED ?=

# A command that runs its arguments without the privileges of root, for `make unit`, `make programs` and `make race`.
UNPRIVILEGED ?=

# The arguments for `go test` that select the tests in the folders $(1), by REST.
tests_in = $(if $(REST),$$($(GO) run ./internal/test/longtests $(1) || echo -no-tests),$(1))

# The same for the tests that opt out of the race detector. Go's cache would miss a change of the programs that they start.
unraced_in = -count=1 $$($(GO) run ./internal/test/longtests -norace $(1) || echo -no-tests)

# One of these two, by RACED.
units_in = $(call $(if $(RACED),unraced_in,tests_in),$(1))

# The same for the tests that can take fresh seeds.
seeded_in = -count=1 $$($(GO) run ./internal/test/longtests -seeded $(1) || echo -no-tests)

# Go's default time for the tests of a package, 10 minutes, is too short on a busy machine. `make lint` and `make lint-modules` run vet.
TEST := test -vet=off -timeout 30m

# The packages of the main module. UNITS leaves out those that have targets of their own.
PACKAGES   = $(shell $(GO) list ./... | sed 's|^github.com/ha/doozer|.|')
SIMULATORS = ./consensus/sim ./internal/test/nodesim
PROGRAMS   = ./cmd/doozer ./cmd/doozerd ./cmd/doozer-backup ./internal/test/examples
MUTANTS    = ./consensus/sim/mutants ./internal/test/nodesim/mutants ./internal/test/commandmutants
SOURCES    = $(addprefix ./internal/test/,imports lint longtests manual typecheck)
UNITS      = $(filter-out $(addsuffix %,$(SIMULATORS)) $(PROGRAMS) $(MUTANTS) $(SOURCES) ./internal/test/e2e ./internal/test/kubernetes,$(PACKAGES))

# These tests read files or run other programs, so the race detector would see none of Doozer's code. Each has another target.
UNRACED = $(MUTANTS) $(SOURCES) ./internal/test/kubernetes ./internal/release

ETCD_PACKAGES = $$($(GO) -C $(ETCD) list -f '{{.Dir}}' ./...)

# Many tests wait for nodes, so more packages run at a time than there are cores.
AT_ONCE = -p $$(($$(getconf _NPROCESSORS_ONLN) + 2))

# The tests of the web UI that run with SHORT or FOR_CI. Chromium takes seconds for each page.
WEB_SHORT := Browser(FollowsTree|Edits|ShowsValuesAsText|ShowsCluster)|TrackPrograms
WEB_TESTS  = $(if $(SHORT)$(FOR_CI),-run '^Test($(WEB_SHORT))$$')

# The tests of Python and TypeScript that run with SHORT. The others wait for leases and faults in real time: see more-clients.
CLIENTS_SHORT := Rules|Timers|Slips|FirstProgram|Package|Discover|FindsCluster|Secrets|HasCase|HTTPCases|Schemas|InstalledNode|TrackPrograms

# The stages of the test suite. Parts in quotes share the machine, and the longest begin first. In `make test`, the parts with real
# processes and leases run one at a time. The long suites have that time only for the clients, whose leases are the shortest.
# Parts before & get only the processor time that the later stages leave, so they must not need the network.
PARTS      := compile 'unit sim sources mutants kubernetes' programs e2e clients
LINT_PARTS := compile 'lint lint-modules darwin &'
LONG_PARTS := race e2e packages browser unit programs gateway kubernetes sim robustness shortchaos modules sources mutants api
ALL_PARTS  := $(LINT_PARTS) '$(LONG_PARTS)' clients rules etcd-users
CI_PARTS   := $(LINT_PARTS) 'race e2e packages gateway programs shortchaos modules sources api' more-clients rules browser

SUITE = $(GO) run ./internal/test/suite -needs "race=$$($(GO) env CC)" -needs clients=python3,node \
	-needs more-clients=python3,node -needs rules=python3,node -needs browser=chromium,chromium-browser,google-chrome

# The Debian packages with the tools that some parts need.
TOOLS := bind9-dnsutils chromium curl dbus dnsmasq-base etcd-client etcd-server fish gcc git gunicorn haproxy iproute2 jq libc6-dev lintian man-db mypy nginx openssl perl prometheus python3 python3-etcd3 python3-gevent python3-pytest python3-uvloop python3-venv rpm shellcheck spin systemd unbound zsh

# The further packages of `make recipes` and `make etcd-proof`.
RECIPE_TOOLS := patroni postgresql python3-etcd python3-idna

# The checkers and tools that Debian lacks, and the folder in which `make tools` installs them.
RUFF         := ruff==0.16.9
NPM_CHECKERS := @biomejs/biome@2.6.13 typescript@7.1.2 @types/node@26.6.13
CONDA_TOOLS  := actionlint==1.7.12 kubernetes-helm==4.2.0 kubernetes-server==1.34.3 kubernetes-client==1.34.3
PYTHON       := python==3.15.1
CHECKERS     ?= /opt/doozer-checkers
export PATH  := $(CHECKERS)/bin:$(PATH)

# The packages of `make kubelet`, from Debian and from conda-forge.
KUBELET_TOOLS := aardvark-dns catatonit conntrack containerd containernetworking-plugins curl etcd-client iproute2 iptables netavark openssl podman podman-compose python3 runc
KUBELET_CONDA := $(filter kubernetes-%,$(CONDA_TOOLS)) kubernetes-node==1.34.3 coredns==1.8.4
KUBELET_DIR   := $(CHECKERS)/kubelet

# Half of a first run is compilation. So `make run`, the linters, the tests and the programs that these build have one set of
# flags, and share their packages. Those of a release have no cgo either, and -trimpath lets copies of a source share a result.
# No debugger runs here. The compiler, the linker and vet get more memory, which saves time.
# Like all that only computes, they run under nice, so that tests in real time get the processor first.
TEST_FLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=nice -n 5 env GOGC=600'
WITH_FLAGS := $(filter-out &,$(subst ',,$(ALL_PARTS))) more-clients run test test-rest test-all test-ci vet vet-darwin soak fuzz recipes maintenance kubelet kubernetes-versions
$(WITH_FLAGS): export GOFLAGS := $(strip $(subst $(TEST_FLAGS),,$(shell $(GO) env GOFLAGS)) $(TEST_FLAGS))
$(WITH_FLAGS): export CGO_ENABLED := 0

# These directories are separate modules, so that Doozer does not depend on what they import.
BENCH := internal/bench
EXT   := internal/test/ext
PROOF := internal/test/etcd

# The tests that find most errors.
test: export SHORT = -short
test: export REST =
test:
	@$(SUITE) $(PARTS)

# The tests that `make test` leaves out, and the linters.
test-rest test-ci: export SHORT =
test-rest test-ci: export REST = 1
test-rest:
	@$(SUITE) $(ALL_PARTS) more-clients

# Those of them for which CI has time after `make test`.
test-ci: export FOR_CI = 1
test-ci:
	@$(SUITE) $(CI_PARTS)

# All of them, nightly and before a release. A unit test runs once: with the race detector, unless it opts out.
test-all: export SHORT =
test-all: export REST =
test-all: export FOR_CI =
test-all: export RACED := $(shell command -v $(firstword $(shell $(GO) env CC)))
test-all:
	@$(SUITE) $(ALL_PARTS)

# Install the tools that some tests need, on Debian, as root. Node.js must be installed already, since Debian's is too old.
# Without micromamba, ruff comes by pip, and CONDA_TOOLS and the newest Python are left out.
# A file notes the installed versions, since micromamba can take minutes to load its index.
tools:
	dpkg -s $(TOOLS) >/dev/null 2>&1 || { apt-get update -q && \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $(TOOLS); }
	npm install --global --prefix $(CHECKERS) --ignore-scripts --no-audit --no-fund $(NPM_CHECKERS)
	command -v resolvectl >/dev/null || $(MAKE) $(CHECKERS)/bin/resolvectl
	set -e; cd $(CHECKERS); if command -v micromamba >/dev/null; then \
		grep -qsxF '$(RUFF) $(CONDA_TOOLS)' conda/versions || \
			micromamba create -q -y -p "$$PWD/conda" -c conda-forge --no-deps $(RUFF) $(CONDA_TOOLS); \
		echo '$(RUFF) $(CONDA_TOOLS)' >conda/versions; \
		for tool in ruff actionlint helm kubectl kube-apiserver; do ln -sf ../conda/bin/$$tool bin/; done; \
		grep -qsxF '$(PYTHON)' python/versions || micromamba create -q -y -p "$$PWD/python" -c conda-forge $(PYTHON); \
		echo '$(PYTHON)' >python/versions; \
		ln -sf ../python/bin/python3 bin/python-newest; \
	else \
		apt-get install -y -q python3-venv; python3 -m venv venv; venv/bin/pip install -q $(RUFF); ln -sf ../venv/bin/ruff bin/; \
		echo 'Some tests need actionlint, helm, kubectl, kube-apiserver and the newest Python. Install micromamba, and run make tools again.' >&2; \
	fi

# systemd-resolved is only unpacked, because its installation replaces /etc/resolv.conf.
$(CHECKERS)/bin/resolvectl:
	set -e; folder=$$(mktemp -d); trap 'rm -rf "$$folder"' EXIT; cd "$$folder"; \
		apt-get download -q systemd-resolved=$$(dpkg-query -W -f '$${Version}' systemd) || \
			{ apt-get update -q && apt-get download -q systemd-resolved; }; \
		dpkg-deb -x *.deb $(CHECKERS)/resolved
	ln -sf ../resolved/usr/bin/resolvectl $@

# Fill the build cache with the packages, tests and programs that several parts need. Otherwise each would compile them.
# Also download what the linters need.
compile: $(if $(SHORT),,$(STATICCHECK))
	$(if $(SHORT),,$(GO) -C $(BENCH) list -deps -test ./... >/dev/null)
	$(if $(SHORT),,$(GO) -C $(EXT) list -deps -test ./... >/dev/null)
	$(GO) list -export -deps -test ./... >/dev/null
	$(if $(SHORT),,$(GO) -C $(ETCD) list -export -deps -test ./... >/dev/null)
	for program in $(filter ./cmd/%,$(PROGRAMS)); do $(GO) run -exec true $$program || exit; done

$(STATICCHECK):
	GOBIN=$(CURDIR)/$(@D) $(GO) install honnef.co/go/tools/cmd/staticcheck@$(notdir $(@D))

vet:
	$(GO) vet ./...

# FIXES fails if go fix would change a file of the module in the current directory, unless that file is exempt.
FIXES = { files=$$(cd -P . && $(GO) fix -diff ./... | sed -n 's,^--- $(CURDIR)/\(.*\) (old)$$,\1,p' | sort -u | \
	grep -vxFf $(CURDIR)/internal/test/lint/exempt_fix.txt); \
	[ -z "$$files" ] || { echo "FAIL: make the changes that go fix -diff prints for" $$files; false; }; }

# Check the Go code of the main module, and the files in other languages. SHORT leaves out go fix and staticcheck, whose first
# runs take minutes.
lint: vet $(if $(SHORT),,$(STATICCHECK))
	@files=$$("$$($(GO) env GOROOT)/bin/gofmt" -l .) && { [ -z "$$files" ] || { echo "FAIL: run gofmt -w" $$files; false; }; }
	$(if $(SHORT),,$(FIXES))
	$(if $(SHORT),,$(STATIC) ./...)
	nice $(GO) run ./internal/test/lint

# Check the Go code of doozer-etcd, the benchmark and the tests in EXT. After `make lint`, most of their imports are in the caches.
lint-modules: $(STATICCHECK)
	cd $(ETCD) && $(GO) vet ./... && $(FIXES) && $(STATIC) ./...
	cd $(BENCH) && $(GO) vet ./... && $(FIXES) && $(STATIC) ./...
	cd $(EXT) && $(GO) vet ./... && $(FIXES) && $(STATIC) ./...

# Test the manual, the rules for imports, and the programs that check the source.
sources:
	$(GO) $(TEST) $(SHORT) $(call tests_in,$(SOURCES))

# The long tests of REST and RACED mostly compute.
unit:
	$(UNPRIVILEGED) $(GO) $(TEST) $(SHORT) $(if $(REST)$(RACED),,$(AT_ONCE)) $(call units_in,$(UNITS))

# Test the commands and the examples, which start real nodes. They mostly wait, and with SHORT they have the machine to themselves.
programs:
	$(UNPRIVILEGED) $(GO) $(TEST) $(SHORT) $(if $(SHORT),-parallel 4) $(call units_in,$(PROGRAMS))

# Test doozer-etcd. `make test` has no time to compile its dependencies, so REST has all its tests.
gateway: override REST =
gateway:
	$(GO) -C $(ETCD) $(TEST) $(SHORT) $(call units_in,$(ETCD_PACKAGES))

# Test the Helm chart. Its pods need root.
kubernetes:
	$(GO) $(TEST) $(SHORT) $(call tests_in,./internal/test/kubernetes)

# Run the chart with the API server and the controllers of each version, which takes minutes. This needs `make tools`.
KUBE_VERSIONS ?= 1.21.2 1.29.4 1.33.4 1.34.0
kubernetes-versions:
	set -e; for version in $(KUBE_VERSIONS); do \
		folder=$(CHECKERS)/kubernetes-$$version; \
		[ -x $$folder/bin/kube-apiserver ] || micromamba create -q -y -p $$folder -c conda-forge --no-deps kubernetes-server==$$version; \
		PATH=$$folder/bin:$$PATH NO_SKIP=1 $(GO) $(TEST) -count=1 -v ./internal/test/kubernetes -run TestKubernetesVersion -controllers; \
	done

# Run the images under podman, and the chart under a real kubelet, on Debian and as root. STEPS='scale|restore' selects steps.
kubelet: export PATH := $(KUBELET_DIR)/bin:$(PATH)
kubelet: kubelet-tools static
	$(GO) $(TEST) -count=1 -v -timeout 90m ./internal/test/kubelet -run 'TestKubelet/^($(STEPS))' -released $(RELEASED)

# Install the tools of that test. This needs micromamba.
kubelet-tools:
	dpkg -s $(KUBELET_TOOLS) >/dev/null 2>&1 || { apt-get update -q && \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $(KUBELET_TOOLS); }
	grep -qsxF '$(KUBELET_CONDA)' $(KUBELET_DIR)/versions || micromamba create -q -y -p $(KUBELET_DIR) -c conda-forge --no-deps $(KUBELET_CONDA)
	echo '$(KUBELET_CONDA)' >$(KUBELET_DIR)/versions

# Follow doc/moving.md next to a real Consul. Without a consul in PATH, this installs one with micromamba.
consul: export PATH := $(CURDIR)/bin:$(PATH):$(CHECKERS)/consul/bin
consul: product
	command -v consul || micromamba create -q -y -p $(CHECKERS)/consul -c conda-forge consul
	$(GO) build -o bin/test/consul-server ./internal/test/consul/server
	internal/test/consul/consul.sh bin/test/consul-server

# Check that the code and its tests compile for macOS.
darwin:
	nice $(GO) run ./internal/test/typecheck darwin ./...

# Also run vet for macOS, which compiles everything once more.
vet-darwin:
	GOOS=darwin $(GO) vet ./...

# Test the web UI in Chromium.
browser:
	$(GO) -C $(EXT) $(TEST) $(WEB_TESTS) ./browser

# Test the clients for Python and TypeScript.
clients:
	$(GO) -C $(EXT) $(TEST) $(if $(SHORT),$(SHORT) -run '$(CLIENTS_SHORT)') $(call tests_in,$(abspath $(EXT)/clients))

# Run the tests of these clients that `make test` leaves out, each in its short form, and the nodes' rules with all clients.
more-clients:
	$(GO) -C $(EXT) $(TEST) -short -skip '$(CLIENTS_SHORT)' ./clients

# Run the table of each rule that the nodes decide, with all clients.
rules:
	$(GO) -C $(EXT) $(TEST) ./rules

# Test the alerts, the programs of doc/recipes.md and the benchmark. With FOR_CI, the benchmark only checks its published tables.
modules:
	$(GO) -C $(EXT) $(TEST) ./prometheus ./recipes
	$(GO) -C $(BENCH) $(TEST) . $(if $(FOR_CI),-run 'Summar|Readme|Publish|Chart|Table')

# Check the module PROOF, and test doozer-etcd with CoreDNS and with client libraries for etcd.
etcd-users: $(STATICCHECK)
	cd $(PROOF) && $(GO) vet ./... && $(STATIC) ./...
	$(GO) -C $(PROOF) $(TEST) ./clients ./coredns

# Run the simulators of consensus and of whole nodes: their scripts, and their fixed seeds. In virtual time, further threads
# mostly wake each other, so the short tests get one.
sim:
	nice $(GO) $(TEST) $(if $(SHORT),-short -cpu 1) $(call tests_in,$(SIMULATORS))

# Give each random test fresh seeds. Many tests take their time in turn, so there is no timeout.
soak: SOAK = $(TEST) -timeout 0 -p 1
soak: SIMULATORS += ./peer/internal/recovery ./internal/test/extremes
soak:
	$(GO) $(SOAK) -v $(call seeded_in,$(SIMULATORS)) -simtime $(SIMTIME)
	$(GO) $(SOAK) $(call seeded_in,$(filter-out $(SIMULATORS),$(PACKAGES))) -simtime $(MODELTIME)
	$(GO) -C $(ETCD) $(SOAK) $(call seeded_in,$(ETCD_PACKAGES)) -simtime $(MODELTIME)
	$(GO) -C $(ETCD) $(SOAK) -count=1 -v -run TestExtremeCalls . -simtime $(SIMTIME)
	$(GO) -C $(EXT) $(SOAK) $(call seeded_in,$(abspath $(EXT)/clients $(EXT)/robustness)) -simtime $(MODELTIME)
	$(GO) $(SOAK) -count=1 -v ./internal/test/commandmutants -plant
	$(MAKE) shortchaos STORM_SEED= OUTAGE_SEED=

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
	nice $(GO) $(TEST) $(SHORT) $(MUTANTS)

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

# Run that checker RUNS times, each time on a new cluster with two fresh faults, and end at the first failure. Further options go
# into ROBUSTNESS, as in ROBUSTNESS="-at-once 1".
etcd-robustness: RUNS ?= 200
etcd-robustness:
	$(GO) -C $(EXT)/robustness test -vet=off -timeout 0 -run TestInARow -simtime 1s -runs $(RUNS) $(ROBUSTNESS)

# Only the race detector needs cgo. The programs that its tests build share their packages with those of the other parts.
# With FOR_CI, the detector sees the short tests of the packages that start most goroutines, and whole programs.
# Without it, the long tests of cmd/doozer can take over 30 minutes while they share two slow cores with the other parts.
race: CONCURRENT := ./proto ./server ./store ./peer ./client ./web ./internal/test/e2e ./internal/journaling/writer ./internal/api/durable ./internal/past
race: RACE := -race -exec 'env CGO_ENABLED=0 GORACE=atexit_sleep_ms=0' $(if $(FOR_CI),-short,-timeout 60m)
race:
	CGO_ENABLED=1 $(UNPRIVILEGED) $(GO) $(TEST) $(RACE) $(AT_ONCE) \
		$(if $(FOR_CI),$(CONCURRENT),$(filter-out $(UNRACED),$(PACKAGES)))
	$(if $(FOR_CI),,CGO_ENABLED=1 $(GO) -C $(ETCD) $(TEST) $(RACE) ./...)

# Test real processes.
e2e:
	$(GO) $(TEST) $(SHORT) $(call tests_in,./internal/test/e2e)

chaos-program:
	$(GO) build -o bin/ ./internal/test/chaos

# Test real processes under a storm of faults, each host in a network namespace of its own. That needs
# Linux and root; otherwise there are fewer faults. Options go into CHAOS, as in CHAOS="-seed 1 -nodes 3".
chaos: product chaos-program
	./bin/chaos $(CHAOS)

# A short storm in the fast mode, and a few outages in the durable mode. The seed chooses the mode.
shortchaos: STORM_SEED  = -seed 3
shortchaos: OUTAGE_SEED = -seed 4
shortchaos:
	$(GO) build -o bin/test/ ./internal/test/chaos ./cmd/doozerd ./cmd/doozer-backup
	./bin/test/chaos -doozerd ./bin/test/doozerd -nodes 3 -time 12s -timeout 1s $(STORM_SEED) $(CHAOS)
	./bin/test/chaos -doozerd ./bin/test/doozerd -recoveries 5 -round 3 -longest 1s -bound 30s $(OUTAGE_SEED)

# Outages that cost a majority of the nodes their memory, for half an hour. The second run has a larger tree.
outages: product chaos-program
	./bin/chaos -recoveries 200 $(CHAOS)
	./bin/chaos -recoveries 10 -tree 100MB -bound 5s $(CHAOS)

# Measure the tables of doc/dev/bench-appendix.md, and derive those of doc/bench.md and the README. A simulated network needs
# root, and so do cgroups: BENCHFLAGS='-without failover,starved,sick,regions' leaves those tables out.
# BENCHFLAGS='-only NAME' measures one table.
bench: build
	./bin/doozer-bench -o doc/bench.md -readme README.md $(BENCHFLAGS)

# Measure only the tables that compare Doozer with etcd.
bench-peers: build
	./bin/doozer-bench -peers -o doc/bench.md -readme README.md $(BENCHFLAGS)

# Measure Doozer and etcd across zones and regions, as root. This only prints.
bench-regions: build
	./bin/doozer-bench -only regions

# Measure operations in small and in large stores, and write the table in doc/dev/bench-appendix.md.
scale: build
	./bin/doozer-bench -only growth -o doc/bench.md
