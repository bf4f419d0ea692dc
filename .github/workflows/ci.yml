# Runs .ci/run for each change, and the full tier and govulncheck each night. See docs/dev/testing.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch: # starts the full tier by hand

permissions:
  contents: read

# A new push to a pull request cancels the run for the previous one.
concurrency:
  group: ${{ github.event_name }}-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # The tests need Debian's packages. As root, they create loop devices and network namespaces, and mount file systems.
      # With the host's /dev, new loop devices appear in the container. The init process reaps the daemons that tests leave to it.
      image: debian:12
      options: --privileged --init
      volumes:
        - /dev:/dev
        - /lib/modules:/lib/modules:ro
        # The container's root is an overlay, and cannot hold the upper directories of the overlays that the tests mount.
        - /mnt/weir-tmp:/tmp
    env:
      FULL_TIER: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      # Without git, the checkout would download an archive that has no history. Node.js needs libatomic1 and libstdc++6.
      - name: Install the build tools
        run: |
          chmod 1777 /tmp
          apt-get update -q
          apt-get install -q -y --no-install-recommends ca-certificates git make gcc libc6-dev libatomic1 libstdc++6
          git config --system --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build the newest release from the history
          persist-credentials: false

      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod # its toolchain line
          cache: false # that cache would be renewed only when go.sum changes

      - name: Restore Go's caches
        id: go-cache
        uses: actions/cache/restore@v6
        with:
          path: &go-caches |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: go-${{ hashFiles('go.mod') }}-${{ github.sha }}
          restore-keys: go-${{ hashFiles('go.mod') }}-

      - uses: actions/setup-node@v7
        with:
          node-version: 26

      - name: Run the quick and extra tiers, and boot the appliance
        if: env.FULL_TIER != 'true'
        run: .ci/run

      # The go command drops the entries that it has not used for five days.
      - name: Save Go's caches
        if: github.event_name == 'push' && !cancelled()
        uses: actions/cache/save@v6
        with:
          path: *go-caches
          key: ${{ steps.go-cache.outputs.cache-primary-key }}

      - name: Run the full tier
        if: env.FULL_TIER == 'true'
        run: make test-full

      - name: Look for published vulnerabilities
        if: env.FULL_TIER == 'true' && !cancelled()
        run: make vulnerabilities

      - name: Keep the logs of a failed run
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs
          path: |
            build/install.log
            build/test/logs
          retention-days: 14
