name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  # It uses no cache, so that a release contains nothing from an earlier run.
  package:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: rust:bookworm
    steps:
      - uses: actions/checkout@v4
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: scripts/package.sh
      - run: scripts/package.sh --arm64
      - uses: azure/setup-helm@v4
      - name: Collect the packages
        run: |
          name=kraftd-${GITHUB_REF_NAME#v}
          mkdir packages
          cp target/*.deb target/arm64/*.deb "target/$name.tgz" "target/$name-image.tar" packages
          cp "target/arm64/$name.tgz" "packages/$name-arm64.tgz"
          cp "target/arm64/$name-image.tar" "packages/$name-arm64-image.tar"
          helm package charts/kraftd --destination target/chart
          cp "target/chart/$name.tgz" "packages/$name-chart.tgz"
          cd packages && sha256sum kraftd* >SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: packages
  draft:
    needs: package
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: gh release create "$GITHUB_REF_NAME" --draft --generate-notes ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
