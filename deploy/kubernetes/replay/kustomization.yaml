# Two Jobs that replay all topics: the shards, and the one that finishes their work. docs/guides/kubernetes.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [shards.yaml, finish.yaml]
components: [../settings]
patches:
  - target: {kind: Job}
    path: pod.yaml
  # Both Jobs need the same flags. Add a line for each, such as --match or --since.
  - target: {kind: Job}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --all-topics}
replacements: # All shards run at once, and know their number.
  - source: {name: walbridge-replay, fieldPath: spec.completions}
    targets:
      - select: {name: walbridge-replay}
        fieldPaths: [spec.parallelism]
      - select: {name: walbridge-replay}
        fieldPaths: [spec.template.spec.containers.0.args.2]
        options: {delimiter: /, index: 1}
