# Runs what every change must pass.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - name: Make room for the builds and the cluster
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      # The tests of containerd and of the Debian package need root.
      - name: Check and test
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
