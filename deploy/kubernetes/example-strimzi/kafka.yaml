# Strimzi runs the brokers under the service account <cluster name>-kafka, which is kafka-kafka here. On EKS, name that account
# in the variable `eks` of deploy/aws, which then gives it the daemons' IAM role through EKS Pod Identity.
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: brokers
  labels: {strimzi.io/cluster: kafka}
spec:
  replicas: 3
  roles: [broker, controller]
  storage:
    type: jbod
    volumes:
      - {id: 0, type: persistent-claim, size: 500Gi, kraftMetadata: shared}
  resources: # The daemon runs in the broker's container, and takes up to 768Mi of this memory.
    requests: {cpu: "2", memory: 9Gi}
    limits: {memory: 9Gi}
  jvmOptions: {"-Xms": 4g, "-Xmx": 4g}
  # Copy this template to every broker pool. It is not safe in the Kafka resource: if a pool has a template.pod of its own,
  # even with only a toleration, Strimzi ignores the Kafka resource's template.pod, including its volumes.
  template:
    kafkaContainer:
      env:
        - {name: KAFKA_OPTS, value: "-javaagent:/mnt/walbridge/usr/share/walbridge/walbridge-agent.jar"}
      volumeMounts:
        - {name: walbridge, mountPath: /mnt/walbridge, readOnly: true}
        - {name: walbridge-config, mountPath: /mnt/walbridge-config, readOnly: true}
        - {name: walbridge-run, mountPath: /mnt/walbridge-run}
    pod:
      volumes:
        - name: walbridge
          image: {reference: walbridge-agent}
        - name: walbridge-config
          configMap: {name: walbridge}
        - name: walbridge-run
          emptyDir: {}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {strimzi.io/cluster: kafka, strimzi.io/pool-name: brokers}
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: kafka
spec:
  kafka:
    listeners:
      - {name: plain, port: 9092, type: internal, tls: false}
    rack: {topologyKey: topology.kubernetes.io/zone}
    config:
      default.replication.factor: 3
      min.insync.replicas: 2
      # The rest of this file configures Walbridge.
      walbridge.daemon.command: sh /mnt/walbridge-config/start.sh
      rwsm.config.target: unix:///mnt/walbridge-run/walbridge.sock
      remote.log.wal.storage.system.enable: true
      walbridge.relay.topics: clicks
