# Adds a restore before every start to the one StatefulSet in the including kustomization. It also needs the component
# ../daemon. Adapt the volume and the bootstrap server in brokers.yaml to your cluster.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [decision.yaml]
replacements: # The restore must use the broker's own values.
  - source: {kind: StatefulSet, fieldPath: "spec.template.spec.containers.[name=kafka].env.[name=CLUSTER_ID].value"}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.spec.initContainers.[name=walbridge-restore].env.[name=CLUSTER_ID].value"]
  - source: {kind: StatefulSet, fieldPath: "spec.template.spec.containers.[name=kafka].env.[name=KAFKA_LOG_DIRS].value"}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.spec.initContainers.[name=walbridge-restore].env.[name=LOG_DIR].value"]
patches:
  - path: brokers.yaml
    target: {kind: StatefulSet}
