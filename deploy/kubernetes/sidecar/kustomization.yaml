# Adds the Walbridge daemon and agent to every StatefulSet in the including kustomization.
# The broker container must be named kafka. See docs/guides/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: brokers.yaml
    target: {kind: StatefulSet}
