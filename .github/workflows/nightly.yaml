# The slow tests, the versions that pull requests do not try, and the random histories.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-all
          - test-kube
          - test-kubernetes-1.32
          - test-python-3.11
          - test-python-3.12
          - test-python-3.13
          - test-python-3.15
          - test-lower-bounds
          - test-unpinned
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-python@v5
        with: {python-version: "3.14"}
      - uses: mamba-org/setup-micromamba@v2
      - run: make ${{ matrix.target }}
  next-python:
    name: make test-readme on the next Python
    runs-on: ubuntu-24.04
    timeout-minutes: 120  # packages without a wheel are compiled
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-python@v5
        with: {python-version: "3.16", allow-prereleases: true}
      - run: make test-readme PYTHON="$pythonLocation/bin/python"
  soak:
    name: make soak
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-python@v5
        with: {python-version: "3.14"}
      # The elections under faults create network namespaces, which needs root.
      - run: sudo --preserve-env=PATH make soak PYTHON="$pythonLocation/bin/python"
