# Fails when Kafka's trunk changes a hook, so that the agent can follow before Kafka's release. It is not part of the nightly
# workflow, because it must not block a release of Walbridge.
name: trunk
on:
  schedule: [{cron: "47 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  kafka-trunk:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: ./.github/actions/setup
      - run: make agent
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {repository: apache/kafka, ref: trunk, path: kafka-trunk, persist-credentials: false}
      - run: ./gradlew --no-daemon jar
        working-directory: kafka-trunk
      # Exit code 3 means that all hooks match but the version is untested, which trunk always is.
      - run: java -jar java-shim/agent/target/walbridge-agent.jar check kafka-trunk || [ $? -eq 3 ]
