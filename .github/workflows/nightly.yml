# Runs the release tier. A release requires a green run on its commit; see RELEASING.md.
name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - id: list
        shell: bash
        run: |
          steps=$(make release-status NIGHTLY=1 | jq --raw-input --null-input --compact-output '[inputs | split(" ")[0]]')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"
  step:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    # The kubernetes step needs cgroup v1, which GitHub's runners lack. RELEASING.md runs it by hand.
    continue-on-error: ${{ matrix.step == 'kubernetes' }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: ./.github/actions/setup
      - run: sudo -E env "PATH=$PATH" "JAVA_HOME_25=$JAVA_HOME_25_X64" make test-release STEP=${{ matrix.step }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with: {name: "report-${{ matrix.step }}", path: .cache/logs, include-hidden-files: true}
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
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: ./.github/actions/setup
      - run: sudo -E env "PATH=$PATH" "JAVA_HOME_25=$JAVA_HOME_25_X64" make ${{ matrix.arguments }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with: {name: "report-${{ strategy.job-index }}", path: .cache/logs, include-hidden-files: true}
