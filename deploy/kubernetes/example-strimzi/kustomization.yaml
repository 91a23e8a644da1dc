# A Kafka cluster that Strimzi manages, with Walbridge. Add your buckets to walbridge.yaml, set your registry below, and run:
#
#   kubectl apply -k deploy/kubernetes/example-strimzi
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kafka.yaml, network.yaml]
configMapGenerator:
  - name: walbridge
    files: [walbridge.yaml, start.sh]
configurations: [strimzi.yaml]
images: # Build these with `make image`, and copy them to your registry.
  - {name: walbridge-agent, newName: registry.example.com/walbridge-agent, newTag: 0.1.0}
