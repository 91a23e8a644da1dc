apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: brokers
spec:
  resources: # The daemon runs in the broker's container. Set these to your pool's memory plus at least 2Gi.
    requests: {memory: 10Gi}
    limits: {memory: 10Gi}
  template:
    pod:
      metadata:
        labels: {walbridge: daemon} # The PodMonitor and network.yaml select this label.
