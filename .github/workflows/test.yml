name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      command:
        description: What runs in the place of .ci/run
        type: string
        default: ""
      minutes:
        description: The time limit
        type: number
        default: 90
      runner:
        description: The machine
        type: string
        default: ubuntu-24.04
      keep:
        description: A directory that is kept as an artifact, under the runner's name, if the command succeeds
        type: string
        default: ""

# A new run cancels the one that it supersedes. The calls of one workflow differ in their commands or runners.
concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}-${{ inputs.command }}-${{ inputs.runner }}
  cancel-in-progress: true

permissions:
  contents: read

jobs:
  test:
    runs-on: ${{ inputs.runner || 'ubuntu-24.04' }}
    timeout-minutes: ${{ inputs.minutes || 90 }}
    container:
      # Debian 12 packages every tool of the tests but Redis 8, which comes from conda-forge.
      image: node:26-bookworm
      # The tests make network namespaces, mount small disks, listen on ::1, and leave orphans to reap.
      options: --privileged --init --sysctl net.ipv6.conf.lo.disable_ipv6=0
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests take earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Let root read the runner's checkout with git
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ inputs.command || '.ci/run' }}
      - if: inputs.keep
        uses: actions/upload-artifact@v4
        with:
          name: ${{ inputs.runner }}
          path: ${{ inputs.keep }}
          if-no-files-found: error
