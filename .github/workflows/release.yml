# For a tag such as v1.1.0: builds the files of the release for amd64 and arm64, and attaches them to a draft.
# See docs/development/releasing.md.

name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # The packages need the glibc of this system or a later one.
    container: debian:12
    timeout-minutes: 180
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      # Before the checkout, which has no history without git.
      - name: Install the tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends build-essential ca-certificates curl dpkg-dev git python3
          apt-get install --yes --no-install-recommends iproute2 swaks

      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - name: Install Rust
        run: |
          git config --global --add safe.directory "$PWD"
          version=$(sed -n 's/^rust-version = "\(.*\)".*/\1/p' Cargo.toml)
          curl --proto '=https' --fail --silent --show-error https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain "$version"
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"

      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.0.6-0
          init-shell: none

      - name: Install Node.js
        run: |
          micromamba create --yes --override-channels --channel conda-forge --prefix /opt/node "$(grep '^nodejs=' .ci/locks/conda.txt)"
          echo /opt/node/bin >>"$GITHUB_PATH"

      - name: Compare the tag with the version
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml

      - name: Build the files
        run: packaging/release.py "/tmp/files/$ARCHITECTURE"

      - name: Take the first steps with both programs
        run: |
          dpkg-deb --extract /tmp/files/*/angarium_*.deb /tmp/package
          tests/interop/deployment/first_steps.sh /tmp/package/usr/bin/angarium
          tar --extract --file /tmp/files/*/*-static.tar.gz --directory /tmp
          tests/interop/deployment/first_steps.sh /tmp/angarium-*-static/angarium

      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.architecture }}
          path: /tmp/files/${{ matrix.architecture }}
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1

      # The chart and angarium-mta are the same for both architectures. The bills of materials differ.
      - name: Join the architectures
        run: |
          mkdir files
          for architecture in arm64 amd64; do
            (cd "$architecture" && sha256sum --check --strict SHA256SUMS && rm SHA256SUMS)
            mv "$architecture"/*.cdx.json "files/angarium-${GITHUB_REF_NAME#v}-$architecture.cdx.json"
            mv "$architecture"/* files
          done
          (cd files && sha256sum -- * >../SHA256SUMS)

      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --title "Angarium ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)." files/* SHA256SUMS
