name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - vuln
          - test-integration KAFKA=4.0.2
          - test-integration SUITE=relay KAFKA=3.9.2
          - test-integration SUITE=relay KAFKA=mixed
          # The whole soak tier would exceed the time limit of a job.
          - test-soak SUITE=unit
          - test-soak SUITE=relay
          - test-soak SUITE=upload
          - test-soak SUITE=recovery
          - test-soak SUITE=daemon
          - test-soak SUITE=compat
          - test-soak SUITE=packaging
          - test-soak SUITE=backends
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: sudo -E env "PATH=$PATH" "JAVA_HOME_25=$JAVA_HOME_25_X64" make ${{ matrix.arguments }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: "report-${{ strategy.job-index }}", path: .cache/test, include-hidden-files: true}
