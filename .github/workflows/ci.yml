name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    # The tests need Debian's packages, root, namespaces and loop devices.
    container:
      image: rust:bookworm
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v4
      # The container runs as root, and another user owns the checkout.
      - run: git config --global --add safe.directory "$PWD"
      # Debian's Java and Go are too old.
      - uses: actions/setup-java@v4
        with: {distribution: temurin, java-version: 25}
      - uses: actions/setup-go@v5
        with:
          go-version-file: .go-version
          cache: false
      - uses: ./.github/actions/cache
      - run: .ci/run
