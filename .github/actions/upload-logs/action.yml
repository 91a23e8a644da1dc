name: upload-logs
description: Upload the logs of the stages, the simulator, the brokers and the daemons
inputs:
  name:
    description: The name of the artifact
    required: true
runs:
  using: composite
  steps:
    # A failed test keeps its directory, which only root can read. Kafka's segments are left out: they are also named *.log.
    - run: |
        mkdir -p .cache/logs .cache/simulate .cache/demo
        {
          sudo find .cache/logs .cache/simulate -type f -print0
          sudo find .cache/demo /tmp -ignore_readdir_race '(' -path '.cache/*' -o -path '/tmp/wal*' ')' \
            -type f -name '*.log' ! -name '[0-9]*.log' -print0
        } | sudo tar --create --gzip --ignore-failed-read --null --files-from - --file "$RUNNER_TEMP/logs.tar.gz"
      shell: bash
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      if: always()
      with: {name: "${{ inputs.name }}", path: "${{ runner.temp }}/logs.tar.gz"}
