# The fast checks. Every step is a make target, so you can run the same on your own machine.
name: pull request
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        target: [lint, lint-workflows, docs, dist, demo, test]
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-python@v7
        with: {python-version-file: .python-version}
      - uses: mamba-org/setup-micromamba@v3
        if: matrix.target == 'lint-workflows'
      - run: make ${{ matrix.target }}
