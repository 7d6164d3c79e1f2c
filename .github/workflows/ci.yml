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
  test:
    strategy:
      fail-fast: false
      matrix:
        # Together, these are the tests that .ci/run runs without arguments.
        tests:
          - --minimal
          - --simulations
          - --rest --shard 1/3
          - --rest --shard 2/3
          - --rest --shard 3/3
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # .ci/run needs Debian 12 and Node.js.
      image: node:22-bookworm
      # The tests create namespaces, mounts and loop devices, and leave orphans that init must reap.
      options: --privileged --init
      volumes:
        - /dev:/dev
        # Container engines cannot keep their images on the container's own overlay file system.
        - /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${{ matrix.tests }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs-${{ strategy.job-index }}
          path: |
            dist/test-*.log
            dist/failures
