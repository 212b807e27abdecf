name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - id: list
        run: |
          names=$(.ci/run --list all)
          echo "names=$names" >> "$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of compatibility build the releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/tools
        with:
          part: ${{ matrix.part }}
      - if: matrix.part != 'cli'
        run: .ci/run ${{ matrix.part }}
      # Its tests of `lockmgr run` change the user.
      - if: matrix.part == 'cli'
        run: .github/as-root .ci/run cli

  minimum:
    name: tests (oldest supported Node.js)
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
        with:
          part: minimum
      - uses: actions/setup-node@v7
        with:
          node-version: 26.5.1
          cache: npm
      - run: .ci/run lint types test typescript-protocol lock-table storage failures server cluster hung-threads sdk
      - run: .github/as-root .ci/run cli

  macos:
    name: quick tests (macOS)
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - run: .ci/run test --allow-missing linux,namespaces
