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
      image: rust:trixie
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v4
      # The container runs as root, and another user owns the checkout.
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run
