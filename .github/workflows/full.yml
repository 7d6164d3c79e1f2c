name: Full test set

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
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
      - run: .ci/run --full --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          # "task release" requires these records of all shards.
          name: full-run-${{ matrix.shard }}
          path: dist/full-runs
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs-${{ matrix.shard }}
          path: |
            dist/test-*.log
            dist/failures
