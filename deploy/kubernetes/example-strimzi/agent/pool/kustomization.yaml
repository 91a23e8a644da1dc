# The agent's template for a broker pool. Do not apply this patch to your own pools as it is: it replaces their env, volumeMounts
# and volumes, and makes Strimzi ignore the same sections in the Kafka resource. See docs/guides/kubernetes.md.
# It is a component so that it runs before ../../../settings names the registry.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: KafkaNodePool, name: brokers}
    patch: |
      apiVersion: kafka.strimzi.io/v1
      kind: KafkaNodePool
      metadata: {name: brokers}
      spec:
        template:
          kafkaContainer:
            env:
              - {name: KAFKA_OPTS, value: "-javaagent:/mnt/walbridge/usr/share/walbridge/walbridge-agent.jar"}
            volumeMounts:
              - {name: walbridge, mountPath: /mnt/walbridge, readOnly: true}
          pod:
            enableServiceLinks: false # A precaution for other images; see components/agent/brokers.yaml.
            volumes:
              - name: walbridge
                image: {reference: walbridge-agent}
