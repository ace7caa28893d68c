# Doozer. `make run` starts a node, `make test` tests it.

GO      ?= go
STATIC  := -exec 'env GOGC=400 GOMEMLIMIT=3GiB' honnef.co/go/tools/cmd/staticcheck@v0.8.2
VULN    := golang.org/x/vuln/cmd/govulncheck@v1.11.0
SIMTIME ?= 20s
DATA    ?= data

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
UNITS    = $(filter-out ./consensus/sim% ./internal/test/nodesim% ./internal/test/e2e ./doc/kubernetes,$(PACKAGES))

# Many tests wait for nodes, so more packages run at a time than there are cores.
AT_ONCE = -p $$(($$(getconf _NPROCESSORS_ONLN) + 2))

# The tests of the page and of the clients for other languages that run with SHORT. Chromium takes seconds for each page.
WEB_SHORT := Browser(FollowsTree|Edits|ShowsValuesAsText|ShowsCluster)|(Python|TypeScript)Client|TrackPrograms

# The parts of the test suite, in the order in which they begin. The first one runs alone, since it compiles what most others need. Then
# the longest ones follow.
PARTS      := lint unit e2e browser sim kubernetes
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

# The latest release. It has the exported names of all earlier ones, since each passed `make api`.
RELEASED := 43ab01a8

# For the packages and the image. Builds of the same commit are identical.
NFPM      := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
SBOM      := github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
VERSION   ?= $(shell internal/release/version.sh)
TRIM      := -trimpath
STAMP      = -X github.com/ha/doozer/cmd/internal/version.release=$(VERSION)
LDFLAGS    = -s -w $(STAMP)
CONTAINER ?= podman
ARCH      := $(shell $(GO) env GOARCH)

# The oldest Go that builds packages, images and releases: it has the fixes to the standard library. An older one downloads it.
# go.mod does not ask for it, so that other builds need no download.
PATCHED_GO ?= go1.26.8
OLDER_GO    = $(shell printf '%s\n' $(PATCHED_GO) $(firstword $(shell $(GO) env GOVERSION)) | sort -V | head -n 1)
TOOLCHAIN   = $(if $(filter $(PATCHED_GO),$(OLDER_GO)),,GOTOOLCHAIN=$(PATCHED_GO))

# The systems of a release. Linux gets all programs and packages, the others get doozer.
SYSTEMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 freebsd/amd64 windows/amd64

# These directories are separate modules, so that Doozer does not depend on what they import.
BENCH   := internal/test/doozer-bench
ETCD    := cmd/doozer-etcd
PROOF   := cmd/doozer-etcd/proof
CHECKER := cmd/doozer-etcd/proof/robustness
RULES   := doc/prometheus
WEBTEST := web/webtest

.PHONY: all build product chaos-program run test test-rest test-all tools lint unit kubernetes darwin vet-darwin soak fuzz vuln browser modules api race sim mutants e2e chaos shortchaos outages bench bench-peers bench-regions profile scale etcd-proof recipes recipe-tools robustness etcd-robustness packages maintenance pack image static release version man manifests proto clean

all: build

build: product chaos-program
	$(GO) -C $(BENCH) build -o $(CURDIR)/bin/ .
	$(GO) -C $(ETCD) build -ldflags '$(STAMP)' -o $(CURDIR)/bin/ .

# A node, the writer of its journal, and the command line.
product:
	$(GO) build -ldflags '$(STAMP)' -o bin/ ./cmd/doozerd ./cmd/doozer-backup ./cmd/doozer

chaos-program:
	$(GO) build -o bin/ ./internal/test/chaos

# One node, which keeps its data in the folder DATA. http://localhost:8080 shows its tree.
run: product
	@echo 'The data is kept in $(abspath $(DATA)). Delete that folder to start again with an empty tree.'
	./bin/doozerd -data-dir '$(DATA)'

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
	$(GO) $(TEST) $(SHORT) $(call tests_in,./doc/kubernetes)

# Check that the code and its tests compile for macOS.
darwin:
	$(GO) run ./internal/test/typecheck darwin ./...

# Also run vet for macOS, which compiles everything once more.
vet-darwin:
	GOOS=darwin $(GO) vet ./...

# Test the web page in Chromium.
browser:
	$(GO) -C $(WEBTEST) $(TEST) $(if $(SHORT),-run '^Test($(WEB_SHORT))$$') $(if $(REST),-skip '^Test($(WEB_SHORT))$$') ./...

# Check the other modules.
modules:
	$(GO) -C $(WEBTEST) vet ./...
	$(GO) -C $(WEBTEST) run $(STATIC) ./...
	$(GO) -C $(RULES) vet ./...
	$(GO) -C $(RULES) $(TEST) ./...
	$(GO) -C $(BENCH) vet ./...
	$(GO) -C $(BENCH) run $(STATIC) ./...
	$(GO) -C $(BENCH) $(TEST) ./...
	$(GO) -C $(ETCD) vet ./...
	$(GO) -C $(ETCD) run $(STATIC) ./...
	$(GO) -C $(ETCD) $(TEST) $(if $(RACED),$(call unraced_in,$$($(GO) -C $(ETCD) list -f '{{.Dir}}' ./...)),./...)
	$(GO) -C $(PROOF) vet ./...
	$(GO) -C $(PROOF) run $(STATIC) ./...
	$(GO) -C $(PROOF) $(TEST) ./clients ./coredns

# Check that programs written for the released commit still compile with the exported Go names.
api:
	internal/release/api.sh $(RELEASED)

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

# Check that the simulator finds planted bugs.
mutants:
	$(GO) $(TEST) ./consensus/sim/mutants ./internal/test/nodesim/mutants

# Test doozer-etcd with Patroni and PostgreSQL, and with the storage tests of Kubernetes. This needs RECIPE_TOOLS, and takes
# half an hour.
etcd-proof:
	$(GO) -C $(PROOF) test -count=1 -v -timeout 1h -p 1 ./patroni ./kubernetes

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
	$(GO) -C $(CHECKER) vet .
	$(GO) -C $(CHECKER) run $(STATIC) .
	$(GO) -C $(CHECKER) $(TEST) .

# Run that checker RUNS times, each time on a new cluster with two faults, and end at the first failure. Further options go into
# ROBUSTNESS, as in ROBUSTNESS="-at-once 1".
etcd-robustness: RUNS ?= 200
etcd-robustness:
	$(GO) -C $(CHECKER) test -vet=off -timeout 0 -run TestInARow -runs $(RUNS) $(ROBUSTNESS)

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

# Measure the tables of doc/bench-appendix.md, and derive those of doc/bench.md and the README. A simulated network needs
# root: BENCHFLAGS='-without sick,regions' leaves those tables out. BENCHFLAGS='-only NAME' measures one table.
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

# Measure operations in small and in large stores, and write the table in doc/bench-appendix.md.
scale: build
	./bin/doozer-bench -only growth -o doc/bench.md

# Build packages for Debian and Red Hat in bin/packages, and test them. This adds neither -trimpath nor default.pgo,
# with which everything would be compiled again.
packages: TRIM =
packages: pack
	$(GO) $(TEST) -count=1 ./internal/release -packages ../../bin/packages

# Take a cluster of the latest release through an upgrade, bad settings, a rotation and a reboot, under systemd and as root.
maintenance: export NO_SKIP = 1
maintenance: pack bin/$(RELEASED) bin/sshd
	$(GO) $(TEST) -count=1 -v -timeout 50m ./internal/release -run TestMaintenance -packages ../../bin/packages \
		-released ../../bin/$(RELEASED) -sshd ../../bin/sshd

# The packages of sshd and sudo, with those that this machine lacks for them. Only the test's hosts install them.
bin/sshd:
	mkdir -p $@.new/partial
	apt-get install -y -q --no-install-recommends --reinstall --download-only -o Dir::Cache::archives=$(CURDIR)/$@.new \
		openssh-client openssh-server sudo
	mv $@.new $@

# The packages of that release, as its own Makefile builds them.
bin/$(RELEASED):
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git clone -q --shared . "$$source" && \
	git -C "$$source" checkout -q $(RELEASED) && make -C "$$source" pack && mkdir -p bin && mv "$$source/bin/packages" $@

# Build the packages of a release. For another architecture: GOARCH=arm64 make pack.
pack: static
	@[ "$$(git rev-parse --is-shallow-repository)" = false ] || \
		echo 'The history is not here, so these packages may count as older than others (git fetch --unshallow --tags).' >&2
	rm -rf bin/doc && mkdir -p bin/packages bin/doc
	for text in doc/man/* CHANGELOG.md; do gzip -9nc $$text >bin/doc/$${text##*/}.gz || exit; done
	internal/release/changelog.sh $(VERSION) >bin/doc/changelog.yaml
	for config in internal/release/nfpm.yaml internal/release/etcd/nfpm.yaml; do \
		name=$$(sed -n 's/^name: //p' $$config); \
		for kind in deb rpm; do \
			VERSION=$(VERSION) ARCH=$(ARCH) SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) GOARCH= \
			$(GO) run $(NFPM) package -f $$config -p $$kind -t bin/packages/$${name}_$(ARCH).$$kind || exit; \
		done; \
	done

# Build the container images doozer and doozer-etcd with podman or docker (CONTAINER=docker). Their tags are latest, and
# the version with the architecture, as in v1.2.3-amd64. The image doozer with -etcd after these tags has both programs.
# podman keeps the health check only in docker's format, and docker without BuildKit does not know the platform.
image: export BUILDAH_FORMAT = docker
image: TAG = $(subst +,_,$(VERSION))-$(ARCH)
image: BUILD = build --build-arg TARGETPLATFORM=linux/$(ARCH)
image: ABOUT = --label org.opencontainers.image.version=$(VERSION) $(if $(GOARCH),--platform linux/$(ARCH))
image: static
	$(CONTAINER) $(BUILD) -t doozer -t doozer:$(TAG) $(ABOUT) -f internal/release/Containerfile bin
	$(CONTAINER) $(BUILD) -t doozer:latest-etcd -t doozer:$(TAG)-etcd $(ABOUT) -f internal/release/etcd/Containerfile.node bin
	$(CONTAINER) $(BUILD) -t doozer-etcd -t doozer-etcd:$(TAG) $(ABOUT) -f internal/release/etcd/Containerfile bin

# Prepare all files of a release in bin/release. This publishes nothing: see "Release" in doc/hacking.md.
release:
	$(TOOLCHAIN) GO='$(GO)' SBOM=$(SBOM) LDFLAGS='$(LDFLAGS)' internal/release/release.sh $(VERSION) $(SYSTEMS)

# Copy the number in cmd/internal/version/VERSION to the clients' packages and the chart, whose formats cannot refer to it.
version: NUMBER = $(shell cat cmd/internal/version/VERSION)
version:
	for file in client/python/pyproject.toml client/typescript/package.json doc/kubernetes/chart/Chart.yaml; do \
		sed -E 's/^( *"?version"?( =|:) )"[^"]*"/\1"$(NUMBER)"/' $$file >$$file.new && mv $$file.new $$file || exit; \
	done

# Build the programs for a release. They run on any Linux without other files.
static:
	$(TOOLCHAIN) CGO_ENABLED=0 GOOS=linux $(GO) build $(TRIM) -ldflags '$(LDFLAGS)' -o bin/linux/$(ARCH)/ ./cmd/doozer ./cmd/doozerd ./cmd/doozer-backup
	$(TOOLCHAIN) CGO_ENABLED=0 GOOS=linux $(GO) -C $(ETCD) build $(TRIM) -ldflags '$(LDFLAGS)' -o $(CURDIR)/bin/linux/$(ARCH)/ .
	mkdir -p bin/completion
	for shell in bash zsh fish; do \
		GOARCH= $(GO) run ./cmd/doozer completion $$shell >bin/completion/doozer.$$shell && \
		sed s/doozerd/doozer-etcd/g internal/release/completion/doozerd.$$shell >bin/completion/doozer-etcd.$$shell || exit; \
	done

# Write the manual pages in doc/man and doc/commands, from the same texts as the programs' help.
man:
	mkdir -p doc/man
	$(GO) run ./cmd/doozer man >doc/man/doozer.1
	$(GO) run ./cmd/doozer-backup man >doc/man/doozer-backup.1
	$(GO) run ./cmd/doozerd -man >doc/man/doozerd.8
	$(GO) -C $(ETCD) run . -man >doc/man/doozer-etcd.1
	$(GO) run ./cmd/doozer man -markdown >doc/commands/doozer.md
	$(GO) run ./cmd/doozer-backup man -markdown >doc/commands/doozer-backup.md
	$(GO) run ./cmd/doozerd -markdown >doc/commands/doozerd.md
	$(GO) -C $(ETCD) run . -markdown >doc/commands/doozer-etcd.md
	$(GO) test -count=1 ./cmd/doozer -run TestManualHasHabits -update

# Write the plain manifests for Kubernetes from the Helm chart, and copy the alerts into it (needs helm).
manifests:
	NO_SKIP=1 $(GO) test -count=1 ./doc/kubernetes -run TestGenerated -update

# Regenerate the messages from the .proto files (needs protoc).
proto:
	GOBIN=$(CURDIR)/bin $(GO) install tool
	$(GO) generate ./proto ./journal

clean:
	rm -rf bin
