# One pull request per ecosystem and month. Security updates are not delayed by this schedule.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /tools]
    schedule: {interval: monthly}
    groups:
      go: {patterns: ["*"]}
  - package-ecosystem: maven
    directory: /java-shim
    schedule: {interval: monthly}
    groups:
      java: {patterns: ["*"]}
    ignore:
      # A new Kafka version needs the steps in CONTRIBUTING.md.
      - dependency-name: "org.apache.kafka:*"
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup, /.github/actions/upload-logs]
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
