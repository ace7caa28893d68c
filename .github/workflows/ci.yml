name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by nightly.yml
    inputs:
      target:
        type: string
        required: true

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}-${{ inputs.target }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm # make tools installs Debian's packages
      options: --privileged --init # tests create namespaces, mounts and control groups
    env:
      TARGET: ${{ inputs.target }}
      CACHES: |
        /go/pkg/mod
        ~/.cache/go-build
        ~/.cache/staticcheck
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build the latest release
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The nightly run begins without a cache, and saves a new one. So the cache does not grow.
      - name: Restore the modules, and the caches of Go and staticcheck
        if: ${{ !inputs.target }}
        uses: actions/cache/restore@v6
        with:
          path: ${{ env.CACHES }}
          key: go-${{ github.run_id }}
          restore-keys: go-
      - name: Give the clone and the caches to root
        run: chown -R root:root . "$HOME"
      - name: Allow user namespaces, which Ubuntu restricts also in containers
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - name: Forget the results of earlier tests
        run: go clean -testcache
      - run: .ci/run "$TARGET"
      - name: Save the caches
        if: ${{ inputs.target && !cancelled() }}
        uses: actions/cache/save@v6
        with:
          path: ${{ env.CACHES }}
          key: go-${{ github.run_id }}
