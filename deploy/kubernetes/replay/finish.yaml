apiVersion: batch/v1
kind: Job
metadata:
  name: walbridge-finish
  labels: {walbridge: client, step: finish} # ../settings adds --bootstrap-server.
spec:
  backoffLimit: 0 # The Job fails unless the recovery is complete. Its log then has the cause.
  template:
    spec:
      containers:
        - name: replay
          image: walbridge
          args: [backup, replay, --finish]
