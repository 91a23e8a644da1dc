metrics_listen: :9477 # also for the liveness probe
zones: # names must match the node label topology.kubernetes.io/zone
  - {name: us-east-1a, url: "s3://walbridge--use1-az4--x-s3?region=us-east-1"}
  - {name: us-east-1b, url: "s3://walbridge--use1-az5--x-s3?region=us-east-1"}
  - {name: us-east-1c, url: "s3://walbridge--use1-az6--x-s3?region=us-east-1"}
