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
  resources: # includes up to 768Mi for the daemon
    requests: {cpu: "2", memory: 9Gi}
    limits: {memory: 9Gi}
  jvmOptions: {"-Xms": 4g, "-Xmx": 4g}
  # Every broker pool needs these. A pool's template.pod or template.kafkaContainer replaces the one in the Kafka
  # resource as a whole, so a toleration here would remove volumes that were declared there.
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
    template:
      serviceAccount:
        metadata:
          annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/kafka"}
