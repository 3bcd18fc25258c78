name: Cache the build
description: Keeps the compiled dependencies and Kafka's jars from one run of a job to the next.
runs:
  using: composite
  steps:
    - uses: actions/cache@v4
      with:
        key: ${{ github.job }}-${{ strategy.job-index }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', '.cargo/*', 'tests/support/*/pom.xml') }}
        restore-keys: ${{ github.job }}-${{ strategy.job-index }}-
        path: |
          /usr/local/cargo/registry
          target/debug
          target/dist
          target/*-linux-musl
          target/kafka
