# The checks that must pass before a merge.
name: gate

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/script.yml
    with:
      command: .ci/run
