# The cluster with the daemon, and with a restore before every start of a broker. RF=1 topics need this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../daemon, decision.yaml]
components: [../../settings]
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
