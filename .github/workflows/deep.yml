# All tests, including the search for planted bugs. They are divided because a job may run for only six hours.
name: deep

on:
  schedule:
    - cron: "43 1 * * 6"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"
  XTASK_STRICT: "1"

jobs:
  deep:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    runs-on: ${{ vars.DEEP_RUNNER || 'ubuntu-24.04' }}
    container:
      image: rust:1.100-bookworm # has the servers that xtask/src/prepare/server_versions.rs pins
      # The test of the systemd units needs the memory controller, which a private cgroup namespace does not delegate.
      options: --privileged --init --shm-size=2g --cgroupns=host
      volumes: # test-machine empties these
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the test of old manuals reads released commits
      - uses: ./.github/actions/test-machine
      - run: rustup target add aarch64-apple-darwin
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Download the data of earlier releases
        # A release must not skip this test.
        if: vars.RELEASED_DATA_URL != '' || github.ref_type == 'tag'
        env:
          URL: ${{ vars.RELEASED_DATA_URL }}
        shell: bash
        run: |
          mkdir /released
          curl --fail --location "$URL" | tar -x --no-same-owner -C /released
          echo RELEASED_DATA=/released >> "$GITHUB_ENV"
      - run: cargo xtask test --deep --shard=${{ matrix.shard }}/${{ strategy.job-total }}
