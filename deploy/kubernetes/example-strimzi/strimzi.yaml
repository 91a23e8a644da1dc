# Kustomize transformer configuration: the ConfigMap and image references in Strimzi's Kafka resource.
nameReference:
  - kind: ConfigMap
    fieldSpecs:
      - {kind: Kafka, path: spec/kafka/template/pod/volumes/configMap/name}
images:
  - {kind: Kafka, path: "spec/kafka/template/pod/volumes[]/image/reference"}
