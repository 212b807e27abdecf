# Proposes updates once a month. Minor versions and patches of one ecosystem share a pull request.
# Before you merge one, follow the steps in docs/internals/WORKAROUNDS.md.
version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /examples, /site, /test/interop/fencing/npm]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: pip
    directories: [/clients/python, /site, /test/interop/fencing, /test/interop/guards, /test/interop/foreign/python]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: gomod
    directories:
      [
        /clients/go,
        /clients/go/otellockmgr,
        /examples/fenced-stores,
        /examples/fenced-write,
        /test/interop/fencing/go,
        /test/interop/foreign/go,
      ]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: maven
    directories: [/clients/java, /test/interop/spring]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: cargo
    directories: [/examples/plain-grpc]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: docker
    directories: [/]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/java, /.github/actions/tools]
    schedule: { interval: monthly }
    groups: { compatible: { update-types: [minor, patch] } }
