name: Weekly

on:
  schedule:
    - cron: "43 2 * * 6" # Saturdays
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The parts of "make release-check" that need no root. GitHub ends a job after six hours, so the
  # long parts have a job each.
  release-check:
    strategy:
      fail-fast: false
      matrix:
        parts: [docs lint vet-platforms test smoke, sim compare, interop, fuzz]
    runs-on: ubuntu-latest
    # The Makefile installs the tests' tools with apt-get, as root on Debian.
    container:
      image: golang:1.27-bookworm
      options: --init # reaps the processes that the tests orphan
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Some targets build earlier releases from the history.
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - name: Install the tool that unpacks micromamba
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends bzip2
      - uses: mamba-org/setup-micromamba@v3 # RabbitMQ and Python come from conda-forge.
        with:
          init-shell: none
      - run: make release-check PARTS='${{ matrix.parts }}'
      - name: Keep the logs, and the inputs that fuzzing has found
        if: always()
        uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.parts }}
          path: |
            bin/release-check/*.log
            **/testdata/fuzz
