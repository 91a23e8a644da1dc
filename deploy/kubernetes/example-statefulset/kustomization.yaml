# Three brokers in three zones, with Walbridge. Add your buckets to walbridge.yaml, set your registry below, and run:
#
#   kubectl apply -k deploy/kubernetes/example-statefulset
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kafka.yaml]
components: [../sidecar]
configMapGenerator:
  - name: walbridge
    files: [walbridge.yaml]
images: # Build these with `make image`, and copy them to your registry.
  - {name: walbridge, newName: registry.example.com/walbridge, newTag: 0.1.0}
  - {name: walbridge-agent, newName: registry.example.com/walbridge-agent, newTag: 0.1.0}
