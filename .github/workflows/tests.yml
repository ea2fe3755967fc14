name: tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  linux:
    runs-on: ubuntu-24.04
    # No test may be skipped, and some mount file systems and create namespaces.
    container:
      image: rust:1.100-bookworm # has the servers that xtask/src/prepare/server_versions.rs pins
      options: --privileged --init --shm-size=2g
      volumes: # test-machine empties these
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/test-machine
      - run: bash .ci/run

  macos-type-check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target aarch64-apple-darwin
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask release macos
