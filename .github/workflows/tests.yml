# A change runs the landing tier. Each night, every test runs, divided by cost between several machines.
# This workflow is checked with actionlint, but has not run on GitHub.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  landing:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests extract earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/run-tests
        with:
          arguments: --tier=landing

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        # test/scripts/unit/selection.test.ts fails if there are too few parts for the time limit.
        part: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/run-tests
        with:
          arguments: --all --part=${{ matrix.part }}/${{ strategy.job-total }}
