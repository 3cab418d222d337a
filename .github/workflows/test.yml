# Runs the tests for every pull request and every push to main. The release workflow calls it for both scripts of .ci.
name: test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      script:
        type: string
        default: .ci/run
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}-${{ inputs.script }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1.95.0-bookworm
      # The tests create network and mount namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The book of the previous release comes from the history.
          fetch-depth: 0
      # The checkout belongs to a different user than the one in the container.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: taiki-e/install-action@nextest
      - run: bash ${{ inputs.script || '.ci/run' }}
