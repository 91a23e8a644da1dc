# Opens the daemon's ports, which Strimzi's NetworkPolicy blocks. Omit this file if the operator does not generate
# network policies: as the only policy, it would block all other broker ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: walbridge
spec:
  podSelector:
    matchLabels: &brokers {strimzi.io/cluster: kafka, strimzi.io/broker-role: "true"}
  ingress:
    - from:
        - podSelector: {matchLabels: *brokers}
      ports:
        - {port: 9478}
    - ports:
        - {port: 9477} # Prometheus
