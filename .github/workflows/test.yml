name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:
    inputs:
      soak:
        description: Run the tests at full length (--soak), as the weekly run does
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # The two commands of the README, as an ordinary user on a machine that nobody has prepared.
  readme:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-26]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - run: scripts/test
      - run: scripts/demo
        if: ${{ !cancelled() }}

  parts:
    name: ${{ matrix.mode }} ${{ matrix.part }} (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-26]
        mode:
          - ${{ (github.event_name == 'schedule' || inputs.soak) && 'soak' || 'all' }}
        part: [1/4, 2/4, 3/4, 4/4]
    runs-on: ${{ matrix.os }}
    timeout-minutes: ${{ matrix.mode == 'soak' && 350 || 60 }}
    env:
      MODE: ${{ matrix.mode }}
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - name: Keep the tools that tests fetch
        uses: actions/cache@v5
        with:
          path: ${{ runner.os == 'Linux' && '/var/tmp/cache' || '~/Library/Caches' }}/meshwork-tests
          key: tools-${{ matrix.os }}-${{ hashFiles('scripts/test-run/tools.mjs') }}

      - name: Prepare Linux
        if: runner.os == 'Linux'
        run: |
          # AppArmor of Ubuntu forbids the user namespaces in which ordinary accounts make views.
          sudo sysctl -e -w kernel.apparmor_restrict_unprivileged_userns=0
          # Root works in a checkout that is not its own, and some suites run it as other users.
          sudo git config --system --add safe.directory '*'
          chmod o+x "$HOME"
          # With micromamba, scripts/test fetches build tools from conda-forge.
          conda create --yes --quiet --prefix "$RUNNER_TEMP/micromamba" \
            --override-channels --channel conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
      # As root it installs the packages that some suites need, and those with namespaces run. The
      # tools lie outside of root's home, which other users cannot enter.
      - name: Test as root
        if: runner.os == 'Linux'
        run: |
          sudo env "PATH=$PATH" XDG_CACHE_HOME=/var/tmp/cache scripts/test "--$MODE" --part "$PART"
          # The step that saves the tools does not run as root.
          sudo chown -R "$USER" /var/tmp/cache

      - name: Test
        if: runner.os == 'macOS'
        run: scripts/test "--$MODE" --part "$PART"
