# actionlint checks this workflow in the gate. It has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, windows-2025, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - run: dotnet test RaftKv.sln -c Release
      - name: Programs built from the packages
        run: >-
          dotnet test tests/Jepsenish -c Release --no-build --filter "FullyQualifiedName~Platforms.NativeTests"
          -- RunConfiguration.TreatNoTestsAsError=true

  # Fails if a direct or indirect package has an advisory, or if the advisories cannot be read. No other job asks for them.
  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - run: dotnet restore RaftKv.sln -p:NuGetAudit=true -warnaserror

  # The gate for each change, and the soak at night or on request. Both install Debian's packages as root.
  full:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --init
    timeout-minutes: 270
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libicu72 procps tzdata zlib1g-dev
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build released commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # The scripts install MinIO and actionlint with micromamba, and Azurite with npm.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: .ci/run
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: .ci/soak --minutes 60 --mutants 40
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: gate
          path: artifacts/ci
          if-no-files-found: ignore

  # Each part of .ci/wide has a machine of its own. TierTests compares the list with .ci/stages.
  wide:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        part: [browser, cli, drills, emulators, faults, guests.containers, guests.systemd, guests.kubernetes, guests.power, machines, objects, packages, proxy, redis, releases]
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --init
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git libicu72 procps tzdata zlib1g-dev
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build released commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: .ci/wide ${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: wide-${{ matrix.part }}
          path: |
            artifacts/ci
            artifacts/guests
          if-no-files-found: ignore
