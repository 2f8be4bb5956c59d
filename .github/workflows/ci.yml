name: CI

on:
  push:
    branches: [main]
  pull_request:
  # A release runs all jobs first.
  workflow_call:
  # New advisories appear without a commit.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  gate:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    # The gate installs stock clients from Debian's packages.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal -c clippy -c rustfmt
      # Debian's Go is older than the stock clients need.
      - uses: actions/setup-go@v5
        with:
          go-version-file: xtask/clients/kubernetes/go.mod
          cache: false
      - uses: actions/cache@v4
        with:
          path: /usr/local/cargo/registry
          key: crates-${{ hashFiles('Cargo.lock') }}
      - run: .ci/run

  containers:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the image
        run: |
          cargo build --locked --release -p quorate
          install -D --strip target/release/quorate target/package/quorate
          docker build -f packaging/Dockerfile -t quorate target/package
          echo "$PWD/target/package" >> "$GITHUB_PATH"
      - name: Start Compose
        run: |
          docker compose -f deploy/compose/compose.yaml up --detach --wait
          quorate status
          quorate put greeting hello
          docker compose -f deploy/compose/compose.yaml down --volumes
      - name: Start the secure overlay in kind
        run: |
          kind create cluster --config .github/kind.yaml --wait 5m
          kind load docker-image quorate
          kubectl create namespace shop
          kubectl config set-context --current --namespace shop
          quorate init quorate.shop.svc --san '*.quorate-members.shop.svc,quorate-proxy.shop.svc'
          kubectl create secret generic quorate --from-file quorate-cluster/n1
          kubectl apply --kustomize deploy/kubernetes/secure
          kubectl rollout status statefulset/quorate --timeout 10m
          kubectl exec quorate-0 -- quorate status --user "root:$(cat quorate-cluster/n1/root-password)"
      - name: A pod reaches the client ports only, and needs a password there
        run: |
          kubectl run client --image quorate --image-pull-policy Never --command -- sleep 600
          kubectl wait --for condition=Ready pod/client --timeout 2m
          reaches() { kubectl exec client -- timeout 5 bash -c ": </dev/tcp/quorate-0.quorate-members/$1"; }
          reaches 5432
          if reaches 2380 || reaches 2381 || kubectl exec quorate-0 -- quorate get greeting; then exit 1; fi
      - if: failure()
        run: |
          docker compose -f deploy/compose/compose.yaml logs --tail 100
          kubectl describe pods
          kubectl logs --selector app.kubernetes.io/name=quorate --tail 100

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked cargo-deny --version 0.19.0
      - run: cargo deny --workspace --locked check advisories bans licenses sources
