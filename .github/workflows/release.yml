name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 135
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
        with:
          part: all
      - run: .github/as-root .ci/run all --force

  weeks:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm test -- --release

  build:
    name: archive and wheel (${{ matrix.runner }})
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          # The archive contains this Node.js. test/packages/server.long.test.ts packs the same major version.
          node-version: 26
          check-latest: true
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: Check that the tag names the version
        if: github.event_name == 'push'
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: npm run archive -- --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: scripts/release/trial.sh dist/release
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: dist/release
          if-no-files-found: error

  attach:
    if: github.event_name == 'push'
    needs: [checks, weeks, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - name: Attach the files to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        # A second run replaces the files of a draft, but never those of a published release.
        run: |
          tag=$GITHUB_REF_NAME
          gh release view "$tag" || gh release create "$tag" --draft --verify-tag --title "$tag" --notes "See CHANGELOG.md."
          gh release upload "$tag" lockmgr* --clobber="$(gh release view "$tag" --json isDraft --jq .isDraft)"
