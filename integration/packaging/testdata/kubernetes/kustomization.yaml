# All differences between example-statefulset and what TestKubernetes runs.
resources: [example/example-statefulset]
# The test's walbridge.yaml is the example's, followed by the zones of three fake buckets.
configMapGenerator:
  - {name: walbridge, behavior: replace, files: [walbridge.yaml]}
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: kafka}
      spec:
        template:
          spec:
            containers:
              - name: kafka # With the example's 2 CPUs, a pod does not fit on a host with two cores.
                resources: {requests: {cpu: "1"}}
              - name: walbridge # There is no IAM role. These are the credentials of s3test.
                env:
                  - {name: AWS_ACCESS_KEY_ID, value: AKIDWALBRIDGE}
                  - {name: AWS_SECRET_ACCESS_KEY, value: s3cret}
