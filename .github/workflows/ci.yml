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
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal -c clippy -c rustfmt
      # Debian's Go is older than the stock clients need.
      - uses: actions/setup-go@v7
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
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the image
        run: |
          cargo build --locked --release -p quorate
          install -D --strip target/release/quorate target/package/quorate
          docker build -f packaging/Dockerfile -t quorate target/package
          echo "$PWD/target/package" >> "$GITHUB_PATH"
      - uses: actions/upload-artifact@v7
        with:
          name: binary
          path: target/package/quorate
          retention-days: 1
      - name: Start Compose
        run: |
          docker compose -f deploy/compose/compose.yaml up --detach --wait
          quorate status
          quorate put greeting hello
          quorate topics create orders
          sudo apt-get update && sudo apt-get install --yes kcat
          echo host | timeout 60 kcat -b 127.0.0.1:39092 -t orders -P
          docker run --rm --network quorate_default debian:stable-slim timeout 300 sh -ec \
            'apt-get update; apt-get install --yes kcat; kcat -b proxy:9092 -t orders -C -c 1 | grep -x host'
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

  chart:
    needs: containers
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: azure/setup-helm@v5
      - run: helm lint --strict deploy/helm/quorate
      - run: deploy/kubernetes/generate.sh --check
      - uses: actions/download-artifact@v8
        with:
          name: binary
          path: target/package
      - name: Start kind with the image and cert-manager
        run: |
          docker build -f packaging/Dockerfile -t quorate:first -t quorate:second target/package
          kind create cluster --config .github/kind.yaml --wait 5m
          kind load docker-image quorate:first quorate:second
          kubectl apply --filename https://github.com/cert-manager/cert-manager/releases/latest/download/cert-manager.yaml
          kubectl wait --namespace cert-manager --for condition=Available deployments --all --timeout 5m
          kubectl create namespace shop
          kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
          kubectl config set-context --current --namespace shop
      - name: Scale, lose a volume and upgrade under load
        run: .github/chart_in_kind.sh
      - if: failure()
        run: |
          kubectl describe pods,persistentvolumeclaims,certificates
          kubectl logs --selector app.kubernetes.io/name --prefix --tail 100

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked cargo-deny --version 0.19.0
      - run: cargo deny --workspace --locked check advisories bans licenses sources
