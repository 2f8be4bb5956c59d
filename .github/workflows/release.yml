name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The binaries need at least the C library that they were built with.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: The tag names the server's version
        run: test "v$(cargo pkgid quorate | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - run: cargo xtask package
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.runner }}
          path: |
            target/package/*.tar.gz
            target/package/*.deb
          if-no-files-found: error

  image:
    needs: package
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ matrix.runner }}
          path: packages
      - name: Build and try the image
        run: |
          version=${GITHUB_REF_NAME#v}
          mkdir context
          tar -xzf packages/*.tar.gz -C context --strip-components 1
          docker build -f packaging/Dockerfile -t "quorate:$version" context
          docker run --rm "quorate:$version" --version
          docker save -o "quorate-image-$version-$(uname -m).tar" "quorate:$version"
          gzip quorate-image-*.tar
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: quorate-image-*.tar.gz
          if-no-files-found: error

  chart:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: azure/setup-helm@v5
      - name: Package the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          helm package deploy/helm/quorate --version "$version" --app-version "$version"
      - uses: actions/upload-artifact@v7
        with:
          name: chart
          path: quorate-*.tgz
          if-no-files-found: error

  release:
    needs: [gate, image, chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          # The gate's binary is not for release.
          pattern: "{packages-*,image-*,chart}"
          merge-multiple: true
      - run: sha256sum quorate* > SHA256SUMS
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes quorate* SHA256SUMS
