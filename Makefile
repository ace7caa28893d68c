define HELP
make build      build all programs into bin (the default)
make product    build only doozerd, doozer-backup and doozer
make run        start one node, with its web UI at http://localhost:8080
make test       run the short tests; do this and make lint before a pull request
make test-all   run all tests; do this before a release
make test-ci    run what CI adds to make test
make lint       run the linters
make tools      install the tools that some tests need (Debian, as root)
make man        regenerate the man pages and doc/commands from the programs' help
make proto      regenerate the code for the .proto files (needs protoc)
make clean      delete bin

Further tests and benchmarks: internal/test/test.mk
Packages, images, releases:   internal/release/release.mk
endef

GO   ?= go
DATA ?= data

# doozer-etcd is a separate module, so that Doozer does not depend on what it imports.
ETCD := cmd/doozer-etcd

.PHONY: all help build product run man proto clean

all: build

include internal/release/release.mk
include internal/test/test.mk

help:
	@:$(info $(HELP))

build: product chaos-program
	$(GO) -C $(BENCH) build -o $(CURDIR)/bin/doozer-bench .
	$(GO) -C $(ETCD) build -ldflags '$(STAMP)' -o $(CURDIR)/bin/ .

# A node, the writer of its journal, and the command line.
product:
	$(GO) build -ldflags '$(STAMP)' -o bin/ ./cmd/doozerd ./cmd/doozer-backup ./cmd/doozer

# One node, which keeps its data in the folder DATA. http://localhost:8080 shows its tree.
run: product
	@echo 'The data is kept in $(abspath $(DATA)). Delete that directory to start again with an empty tree.'
	./bin/doozerd -data-dir '$(DATA)'

# Write the manual pages in internal/release/man and doc/commands, from the same texts as the programs' help.
man:
	$(GO) run ./cmd/doozer man >internal/release/man/doozer.1
	$(GO) run ./cmd/doozer-backup man >internal/release/man/doozer-backup.1
	$(GO) run ./cmd/doozerd -man >internal/release/man/doozerd.8
	$(GO) -C $(ETCD) run . -man >internal/release/man/doozer-etcd.1
	$(GO) run ./cmd/doozer man -markdown >doc/commands/doozer.md
	$(GO) run ./cmd/doozer-backup man -markdown >doc/commands/doozer-backup.md
	$(GO) run ./cmd/doozerd -markdown >doc/commands/doozerd.md
	$(GO) -C $(ETCD) run . -markdown >doc/commands/doozer-etcd.md
	$(GO) test -count=1 ./cmd/doozer -run TestManualHasHabits -update

# Regenerate the messages from the .proto files (needs protoc).
proto:
	GOBIN=$(CURDIR)/bin $(GO) install tool
	$(GO) generate ./proto ./journal

clean:
	rm -rf bin
