# Kustomize transformer configuration: the ConfigMap and image references in Strimzi's node pools.
nameReference:
  - kind: ConfigMap
    fieldSpecs:
      - {kind: KafkaNodePool, path: spec/template/pod/volumes/configMap/name}
images:
  - {kind: KafkaNodePool, path: "spec/template/pod/volumes[]/image/reference"}
