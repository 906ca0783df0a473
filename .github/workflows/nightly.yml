name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    uses: ./.github/workflows/test.yml
    with:
      long: true
  compiled:
    uses: ./.github/workflows/test.yml
    with:
      compiled: true
