# Compares the dependencies with the advisory database of RustSec each night.
name: Advisories
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      - name: Check the dependencies
        run: '"$(tests/tools deny)/cargo-deny" --locked check advisories'
