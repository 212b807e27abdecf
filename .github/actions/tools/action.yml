name: Tools
description: Installs what .ci/run needs, and restores its caches.

inputs:
  part:
    description: The argument of .ci/run. Each has a cache of its own.
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 26
        check-latest: true
        cache: npm
    - uses: actions/setup-go@v7
      with:
        go-version-file: clients/go/go.mod
        # The cache below covers all Go modules.
        cache: false
    - uses: actions/setup-python@v7
      with:
        python-version: "3.15"
    # The runner has GnuPG, rustup, Chromium and Docker.
    - run: |
        sudo apt-get update
        sudo apt-get install --yes --no-install-recommends \
          fish haproxy iproute2 nginx pgbouncer postgresql redis-server tinyproxy-bin zsh
      shell: bash
    - uses: ./.github/actions/java
    - if: inputs.part == 'plain-grpc'
      run: rustup toolchain install 1.100 --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/lockmgr
          ~/.cache/go-build
          ~/go/pkg/mod
        key: tools-${{ runner.os }}-${{ inputs.part }}-${{ hashFiles('tools/releases.ts', 'test/support/**', 'test/interop/**', 'test/deploy/**', 'clients/*/go.sum', 'clients/*/requirements*.txt') }}
        restore-keys: tools-${{ runner.os }}-${{ inputs.part }}-
    # The tests of networks and full disks need user namespaces, which Ubuntu does not allow by default.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
