# If a restore is incomplete, its pod does not start until an operator changes this value. Change it back afterwards.
apiVersion: v1
kind: ConfigMap
metadata:
  name: walbridge-restore
  labels: {walbridge: daemon}
data:
  ACCEPT_DATA_LOSS: "false"
