# A read-only user for `walbridge savings` and `walbridge exporter`. It needs Strimzi's User Operator, a listener with TLS and
# `authentication: {type: scram-sha-512}`, and `authorization: {type: simple}`. docs/guides/kubernetes.md has the client's side.
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: walbridge-report
  labels: {strimzi.io/cluster: kafka}
spec:
  authentication: {type: scram-sha-512}
  authorization:
    type: simple
    acls:
      - resource: {type: cluster}
        operations: [Describe, DescribeConfigs]
      - resource: {type: topic, name: "*", patternType: literal}
        operations: [Describe, DescribeConfigs]
      - resource: {type: group, name: "*", patternType: literal}
        operations: [Describe]
