name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: true

permissions:
  contents: read

jobs:
  # The long tier takes its simulators' seeds from the date.
  long:
    uses: ./.github/workflows/test.yml
    with:
      command: KV_CONTAINERS=elsewhere .ci/run --long
      minutes: 350
  # It runs on the machine itself, which has Docker, kind and kubectl. The other jobs run in a container.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      KV_CONTAINERS: kind
    steps:
      - uses: actions/checkout@v4
        with:
          # The chart of the last release comes from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run --only containers
  mutants:
    uses: ./.github/workflows/test.yml
    with:
      command: scripts/deno task sim mutants --jobs 4
      minutes: 350
  compiled:
    uses: ./.github/workflows/test.yml
    with:
      command: .ci/run --compiled --only e2e
