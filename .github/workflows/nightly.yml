name: Long run
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    # All parts together take longer than a job may.
    strategy:
      fail-fast: false
      matrix:
        parts:
          - java runbooks two-faults advice shop
          - bug-bank simulation search dependencies fuzz
          - build-packages faults twins monitoring limits try-packages arm64 unprivileged
    # As in ci.yml.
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
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: ./.github/actions/cache
      - run: scripts/test-long.sh ${{ matrix.parts }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            target/test-long
            fuzz/artifacts
  # This job runs outside a container, to use the runner's Docker. The runner also has kind, kubectl and Helm.
  containers:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/cache
      - run: docker run --rm -v "$PWD:$PWD" -w "$PWD" rust:bookworm sh -c 'git config --global --add safe.directory "$PWD" && scripts/package.sh image'
      - run: scripts/try-image.sh
      - run: scripts/try-compose.sh
      - run: kind create cluster --kubeconfig "$RUNNER_TEMP/kubeconfig" && kind load image-archive target/kraftd-*-image.tar
      - run: KRAFTD_TEST_KUBECONFIG=$RUNNER_TEMP/kubeconfig scripts/try-kubernetes.sh
  # This job fails when Kafka has a release with something that kraftd lacks.
  newest-kafka:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: rust:bookworm
      options: --init
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-java@v4
        with: {distribution: temurin, java-version: 25}
      - uses: ./.github/actions/cache
      - run: scripts/compare-release.sh
