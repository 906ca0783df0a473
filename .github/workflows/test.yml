name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      long:
        description: Also run the long tier
        type: boolean
        default: false
      compiled:
        description: Run only the end-to-end tests, on the result of deno compile
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.long && 350 || 60 }}
    container:
      # Debian 12 packages every tool of the tests but Redis 8, which comes from conda-forge.
      image: node:20-bookworm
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
      - run: .ci/run ${{ inputs.long && '--long' || '' }} ${{ inputs.compiled && '--compiled --only e2e' || '' }}
