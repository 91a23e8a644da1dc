# Step 1: the Prometheus exporter for one Kafka cluster. It only reads from the cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [exporter.yaml, network.yaml]
components: [../settings]
