apiVersion: batch/v1
kind: Job
metadata:
  name: walbridge-replay
  labels: {walbridge: client, step: shards} # ../settings adds --bootstrap-server.
spec:
  completionMode: Indexed
  completions: 3 # The number of shards. Set it to the number of the old cluster's brokers.
  parallelism: 0 # kustomization.yaml copies that number to here, and to --shard.
  backoffLimitPerIndex: 6
  podReplacementPolicy: Failed # A shard must have ended before its replacement starts.
  podFailurePolicy:
    rules:
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
      - {action: FailIndex, onExitCodes: {operator: In, values: [2, 3]}} # Another try would have the same result.
  template:
    spec:
      topologySpreadConstraints: # A shard can fill a node's network link.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {batch.kubernetes.io/job-name: walbridge-replay}
      containers:
        - name: replay
          image: walbridge
          args: [backup, replay, --shard=$(JOB_COMPLETION_INDEX)/N]
