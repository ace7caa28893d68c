# Packages, images and releases, and their tests. The Makefile includes this file, so run make in the repository's root.

.PHONY: api packages maintenance pack image release version pages static manifests

# The commit of the latest release.
RELEASED := $(shell sed -n 's/^const LatestRelease = "\(.\{8\}\).*/\1/p' internal/test/kit/testenv/release.go)

# For the packages and the image. Builds of the same commit are identical.
NFPM      := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
SBOM      := github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
VERSION   ?= $(shell internal/release/version.sh)
STAMP      = -X github.com/ha/doozer/cmd/internal/version.release=$(VERSION)
LDFLAGS    = -s -w $(STAMP)
CONTAINER ?= podman
ARCH      := $(shell $(GO) env GOARCH)

# The oldest Go that builds packages, images and releases: it has the fixes to the standard library. An older one downloads it.
# go.mod does not ask for it, so that other builds need no download.
PATCHED_GO ?= go1.27.5
OLDER_GO    = $(shell printf '%s\n' $(PATCHED_GO) $(firstword $(shell $(GO) env GOVERSION)) | sort -V | head -n 1)
TOOLCHAIN   = $(if $(filter $(PATCHED_GO),$(OLDER_GO)),,GOTOOLCHAIN=$(PATCHED_GO))

# The systems of a release. Linux gets all programs and packages, the others get doozer.
SYSTEMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 freebsd/amd64 windows/amd64

# Check that programs written for the released commit still compile with client and peer/doozertest.
api:
	$(GO) -C $(EXT) $(TEST) ./api

# Build packages for Debian and Red Hat in bin/packages, and test them. They get the installed Go and the flags of the
# tests. With PATCHED_GO, everything would be compiled again.
packages: TOOLCHAIN =
packages: pack
	$(GO) $(TEST) -count=1 ./internal/release -packages ../../bin/packages

# Take a cluster of the latest release through an upgrade, bad settings, a rotation and a reboot, under systemd and as root.
# TESTS='ThereAndBack|OfOtherSizes' selects tests by their names after TestMaintenance.
maintenance: export NO_SKIP = 1
maintenance: pack bin/$(RELEASED) bin/sshd
	$(GO) $(TEST) -count=1 -v -timeout 70m ./internal/release -run 'TestMaintenance($(TESTS))' \
		-packages ../../bin/packages -released ../../bin/$(RELEASED) -sshd ../../bin/sshd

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
	for text in internal/release/man/* CHANGELOG.md; do gzip -9nc $$text >bin/doc/$${text##*/}.gz || exit; done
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
	mkdir -p bin/empty
	$(CONTAINER) $(BUILD) -t doozer -t doozer:$(TAG) $(ABOUT) -f internal/release/Containerfile bin
	$(CONTAINER) $(BUILD) -t doozer:latest-etcd -t doozer:$(TAG)-etcd $(ABOUT) -f internal/release/etcd/Containerfile.node bin
	$(CONTAINER) $(BUILD) -t doozer-etcd -t doozer-etcd:$(TAG) $(ABOUT) -f internal/release/etcd/Containerfile bin

# Prepare all files of a release in bin/release. This publishes nothing: see doc/dev/release.md.
release:
	$(TOOLCHAIN) GO='$(GO)' SBOM=$(SBOM) LDFLAGS='$(LDFLAGS)' internal/release/release.sh $(VERSION) $(SYSTEMS)

# Copy the number in cmd/internal/version/VERSION to the clients' packages and the chart, whose formats cannot refer to it.
version: NUMBER = $(shell cat cmd/internal/version/VERSION)
version: pages
	for file in client/python/pyproject.toml client/typescript/package.json doc/kubernetes/chart/Chart.yaml; do \
		sed -E 's/^( *"?version"?( =|:) )"[^"]*"/\1"$(NUMBER)"/' $$file >$$file.new && mv $$file.new $$file || exit; \
	done

# Copy the releases of the changelog, and the Go client's page, to where `doozer help` can embed them.
pages:
	{ echo '<!-- "make pages" copies this from client/README.md. -->'; cat client/README.md; } >doc/go-client.txt
	{ echo '<!-- "make pages" copies this from CHANGELOG.md. -->'; sed -n '1,2p; /^## [0-9]/,$$p' CHANGELOG.md; } >doc/changelog.txt

# Build the programs for a release. They run on any Linux without other files.
static:
	$(TOOLCHAIN) CGO_ENABLED=0 GOOS=linux $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/linux/$(ARCH)/ ./cmd/doozer ./cmd/doozerd ./cmd/doozer-backup
	$(TOOLCHAIN) CGO_ENABLED=0 GOOS=linux $(GO) -C $(ETCD) build -trimpath -ldflags '$(LDFLAGS)' -o $(CURDIR)/bin/linux/$(ARCH)/ .
	mkdir -p bin/completion
	for shell in bash zsh fish; do \
		GOARCH= $(GO) run ./cmd/doozer completion $$shell >bin/completion/doozer.$$shell && \
		sed s/doozerd/doozer-etcd/g internal/release/completion/doozerd.$$shell >bin/completion/doozer-etcd.$$shell || exit; \
	done

# Write the plain manifests for Kubernetes from the Helm chart, and copy the alerts into it (needs helm).
manifests:
	NO_SKIP=1 $(GO) test -count=1 ./internal/test/kubernetes -run TestGenerated -update
