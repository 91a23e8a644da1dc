name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  # The steps of the release tier, and the nightly steps that no release waits for.
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - id: list
        shell: bash
        run: |
          steps=$(make release-status NIGHTLY=1 OUTPUT=json | jq --compact-output 'map(.step)')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"
  step:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    # The kubernetes step needs cgroup v1, which GitHub's runners lack.
    continue-on-error: ${{ matrix.step == 'kubernetes' }}
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: sudo -E env "PATH=$PATH" "JAVA_HOME_25=$JAVA_HOME_25_X64" make test-release STEP=${{ matrix.step }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: "report-${{ matrix.step }}", path: .cache/test, include-hidden-files: true}
  # Fails when Kafka's trunk changes a hook, so that the agent can follow before the release.
  kafka-trunk:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make agent
      - uses: actions/checkout@v5
        with: {repository: apache/kafka, ref: trunk, path: kafka-trunk, persist-credentials: false}
      - run: ./gradlew --no-daemon jar
        working-directory: kafka-trunk
      # Exit code 3 means that all hooks match but the version is untested, which trunk always is.
      - run: java -jar java-shim/agent/target/walbridge-agent.jar check kafka-trunk || [ $? -eq 3 ]
  other:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - vuln
          - test-integration KAFKA=4.0.2
          - test-integration SUITE=relay KAFKA=3.9.2
          - test-integration SUITE=relay KAFKA=mixed
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: sudo -E env "PATH=$PATH" "JAVA_HOME_25=$JAVA_HOME_25_X64" make ${{ matrix.arguments }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: "report-${{ strategy.job-index }}", path: .cache/test, include-hidden-files: true}
