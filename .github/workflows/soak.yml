# Repeats the quick Rust tests on busy cores, to find those that depend on timing.
name: soak

on:
  schedule:
    - cron: "29 2 * * 3"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"

jobs:
  soak:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=2g
      volumes: # test-machine empties these
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/test-machine
      - name: Install the programs that the Rust tests use
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends iproute2 procps python3 kcat \
            krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit
      - run: cargo xtask stress soak
