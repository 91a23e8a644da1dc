# The exporter serves the names of topics, applications and principals without authentication, so only Prometheus may connect.
# A network plugin that does not implement NetworkPolicies ignores this.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: walbridge-exporter
spec:
  podSelector:
    matchLabels: {app: walbridge-exporter}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: metrics}
      from:
        # The Prometheus Operator gives its servers this label. Any pod could have it, so each entry admits only one namespace.
        - podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
