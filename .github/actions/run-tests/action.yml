name: Run tests
description: Prepares the machine, and runs .ci/run. A file that cannot run fails the job.

inputs:
  arguments:
    description: The arguments of .ci/run, separated by spaces
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-python@v5
      with:
        python-version: "3.15"
    - uses: actions/setup-go@v5
      with:
        go-version-file: examples/go-client/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
    - name: Allow the user namespaces that the sandbox needs
      shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - name: Run the checks and the tests
      shell: bash
      env:
        ARGUMENTS: ${{ inputs.arguments }}
      # The cluster tests create network namespaces, which needs root.
      run: |
        read -ra arguments <<<"$ARGUMENTS"
        sudo chown -R root: .
        sudo env PATH="$PATH" COTAL_TEST_REQUIRE_ALL=1 .ci/run "${arguments[@]}"
