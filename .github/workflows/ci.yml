name: ci
on: [push, pull_request]

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - name: Cache downloaded crates
        uses: actions/cache@v5
        with:
          path: ~/.cargo/registry
          key: crates-${{ hashFiles('Cargo.lock') }}
          restore-keys: crates-
      - name: Cache compiled dependencies
        uses: actions/cache@v5
        with:
          path: target
          key: target-${{ runner.os }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/*') }}
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run
