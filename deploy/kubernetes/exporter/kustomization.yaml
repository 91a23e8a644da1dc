# The exporter of one cluster. Set its bootstrap server in exporter.yaml, then: kubectl apply -k deploy/kubernetes/exporter
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [exporter.yaml]
images: # from `make image`, in your registry
  - {name: walbridge, newName: registry.example.com/walbridge, newTag: 0.1.0}
