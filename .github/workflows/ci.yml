name: ci
on:
  push:
  pull_request:
  schedule:
    - cron: "23 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    # The scripts install Debian packages, and the tests need user namespaces and ptrace.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run

  list-release-checks:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-latest
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "checks=$(.ci/release --list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  # One job per check, so that each has its own disk and time limit.
  release-check:
    needs: list-release-checks
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list-release-checks.outputs.checks) }}
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          # `install` and `tutorial` clone the checkout.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      # The weekly run checks all random scenarios, and the others a part.
      - run: .ci/release ${{ matrix.check == 'laws' && github.event_name == 'schedule' && 'laws=0..2000' || matrix.check }}

  # A tag such as v0.2.0 gets the four programs for each processor.
  programs:
    if: startsWith(github.ref, 'refs/tags/v')
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    # The programs need at least the C library of the system that builds them.
    container: ubuntu:22.04
    timeout-minutes: 60
    steps:
      - name: Install a C compiler and curl
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends ca-certificates curl gcc libc6-dev
      # Ubuntu 22.04 has no package for rustup. This action installs it, with curl.
      - uses: dtolnay/rust-toolchain@v1
        with:
          toolchain: "1.100"
      - uses: actions/checkout@v5
      # The release check `archive` tries it.
      - run: .ci/archive --untested
      - name: Check that the tag names the version of the programs
        run: test "$(target/release/anatomy --version)" = "anatomy ${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.system }}
          path: target/archive/anatomy-*.tar.gz

  release:
    needs: [run, release-check, programs]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - run: sha256sum anatomy-*.tar.gz >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." anatomy-*.tar.gz SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
