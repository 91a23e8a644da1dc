# The Prometheus exporter for one Kafka cluster. Set the bootstrap server in exporter.yaml and your registry below, and run:
#
#   kubectl apply -k deploy/kubernetes/exporter
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [exporter.yaml]
images: # Build these with `make image`, and copy them to your registry.
  - {name: walbridge, newName: registry.example.com/walbridge, newTag: 0.1.0}
