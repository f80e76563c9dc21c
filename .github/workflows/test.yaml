# This workflow has never run. The continuous integration in use is .ci/run.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  # For the rotating groups, and because the image "edge" changes without a commit here.
  schedule:
    - cron: "17 4 * * 1"

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests are written for Debian 12. --init reaps the processes that they kill.
    container:
      image: debian:12
      options: --init
    steps:
      - name: Install git, so that the checkout has its history
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: tools/toolchain python
      - run: ./test

  # Expect to adapt this job at its first run:
  # - A hosted job ends after 6 hours, and no group's time or disk space has been measured there. For a group that
  #   does not fit, use a runner of your own, or one job for each of its parts (tests/README.md).
  # - The part "storage" of "faults" needs Linux 6.15, and fails on an older kernel of the runner.
  rotation:
    name: group ${{ matrix.group }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        group: [sanitizers, faults, systems, combinations]
    # The tests run as root, with network namespaces, mounts and loop devices. The virtual machine needs no KVM.
    container:
      image: debian:12
      options: --init --privileged
      volumes: ["/dev:/dev", "/tmp"]
    steps:
      - name: Install git, so that the checkout has its history
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: tools/toolchain python
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - name: Install Java, Maven and Rust
        run: |
          micromamba create -y -q -p /opt/clients -c conda-forge openjdk=25 maven=3.10 rust=1.100
          for name in java javac jar keytool mvn cargo cargo-clippy clippy-driver rustc; do
            ln -s "/opt/clients/bin/$name" /usr/local/bin
          done
      - run: ./test --release ${{ matrix.group }}

  check:
    name: a kill of Iggy ${{ matrix.iggy }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        iggy: ["0.9.0", "0.10.0", edge]
    env:
      COMPOSE_FILE: compose.yaml:.github/compose.check.yaml
      COMPOSE_PROFILES: iggy
      IGGY_TAG: ${{ matrix.iggy }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Install the Kafka client
        run: |
          python3 -m venv build/check
          build/check/bin/pip install --constraint tests/requirements.txt confluent-kafka
      - name: Start Iggy and the gateway
        run: docker compose up --build --wait gateway
      - name: Check
        run: >-
          build/check/bin/python packaging/python/iggy_gateway_kafka/check.py
          --bootstrap-server 127.0.0.1:9094 --timeout 180
          --kill-command 'docker compose kill iggy && docker compose start iggy'
      - name: Show the logs, with Iggy's version
        if: always()
        run: docker compose logs --no-color gateway iggy
