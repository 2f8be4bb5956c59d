name: Deep suites

# Each run takes the next deep suite and new seeds, so that all suites run within twelve days.
on:
  schedule:
    - cron: "43 */6 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  deep:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # Several suites create network namespaces and mount small disks.
      options: --privileged
    timeout-minutes: 330
    env:
      # A tenth of the largest suites fits the runner's disk and time.
      ARCHIVE_SHARE: "0.1"
      IMPORT_SHARE: "0.1"
      LARGE_TABLES_SHARE: "0.1"
      REHEARSAL_SHARE: "0.1"
    steps:
      - uses: actions/checkout@v7
        with:
          # The suite `upgrade` builds earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/setup-go@v7
        with:
          go-version-file: xtask/clients/kubernetes/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Run the next suite
        run: |
          export DEEP_SEED=$((GITHUB_RUN_NUMBER * 1000))
          echo "DEEP_SEED=$DEEP_SEED"
          cargo xtask deep --turn "$GITHUB_RUN_NUMBER"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs
          path: |
            target/ci/**/*.log
            **/proptest-regressions
