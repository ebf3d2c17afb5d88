# A change runs what .ci/run runs by default. Each night, each slice runs on its own machine, and another
# runs the tests that are in no slice, such as the long Docker tests.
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
  select:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - name: List the arguments of each job
        id: list
        env:
          IS_FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
        run: |
          parts='["--ci"]'
          if [[ $IS_FULL == true ]]; then
            parts=$(jq -c '[1, (.. | .slice? | numbers)] | unique | map("--slice=\(.)") + ["--unsliced"]' test/durations.json)
          fi
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  test:
    needs: select
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.select.outputs.parts) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests extract earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          # The package's tests use the Node on PATH, which should be the oldest supported one.
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
      - name: Allow the user namespaces that the sandbox needs
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the checks and the tests
        env:
          PART: ${{ matrix.part }}
        # The cluster tests create network namespaces, which needs root.
        run: |
          sudo chown -R root: .
          sudo env PATH="$PATH" COTAL_TEST_REQUIRE_ALL=1 .ci/run "$PART"
