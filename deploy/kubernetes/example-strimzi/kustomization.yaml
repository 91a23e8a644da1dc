# A Strimzi-managed Kafka cluster with Walbridge: kubectl apply -k deploy/kubernetes/example-strimzi
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kafka.yaml, network.yaml]
configMapGenerator:
  - name: walbridge
    files: [walbridge.yaml, start.sh]
configurations: [strimzi.yaml]
images: # from `make image`, in your registry
  - {name: walbridge-agent, newName: registry.example.com/walbridge-agent, newTag: 0.1.0}
