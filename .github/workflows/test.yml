name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          # Some suites build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # As root it installs the packages that some suites need, and those with namespaces run.
      - if: runner.os == 'Linux'
        run: |
          # AppArmor of Ubuntu forbids the user namespaces in which ordinary accounts make views.
          sudo sysctl -e -w kernel.apparmor_restrict_unprivileged_userns=0
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" scripts/test --all
      - if: runner.os == 'macOS'
        run: scripts/test --all
