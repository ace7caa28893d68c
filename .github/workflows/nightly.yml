# Checks that can fail without a new commit or take long, and `make test` as a contributor runs it:
# without root and without `make tools`.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all:
    uses: ./.github/workflows/ci.yml
    with:
      target: test-all

  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [fuzz, vuln, vet-darwin, test]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true # govulncheck also checks the standard library
      - run: make ${{ matrix.target }} FUZZTIME=2m
      - name: Keep the failing inputs
        if: failure() && matrix.target == 'fuzz'
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz"

  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # the fault tests create namespaces
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Give the clone and the caches to root
        run: chown -R root:root . "$HOME"
      - run: make tools
      # Each test of a simulator takes SIMTIME, one after the other. That fills about half of the job's time.
      - run: make soak SIMTIME=5m

  recipes:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm # the manual names the versions in Debian 12
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Give the clone and the caches to root
        run: chown -R root:root . "$HOME"
      - run: make recipe-tools
      - run: make recipes

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3 # for kube-apiserver
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Give the clone and the caches to root
        run: chown -R root:root . "$HOME"
      - run: make tools
      - run: make kubernetes-proof NO_SKIP=1

  maintenance:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # the test boots systemd in namespaces
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # it builds the latest release
          persist-credentials: false
      - name: Give the clone and the caches to root
        run: chown -R root:root . "$HOME"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: apt-get update && apt-get install -y --no-install-recommends curl etcd-client iproute2 python3 systemd
      - run: make maintenance
