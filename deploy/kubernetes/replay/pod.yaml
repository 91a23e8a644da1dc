# This patch has what the pods of both Jobs share. Kustomize ignores the name below.
apiVersion: batch/v1
kind: Job
metadata:
  name: both
spec:
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: kafka # The brokers' account may read the buckets. In the Strimzi example, it is kafka-kafka.
      automountServiceAccountToken: false
      containers:
        - name: replay
          resources:
            requests: {cpu: "2", memory: 2Gi}
            limits: {memory: 4Gi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: walbridge-config, mountPath: /etc/walbridge, readOnly: true}
      volumes:
        - name: walbridge-config
          configMap: {name: walbridge-replay}
