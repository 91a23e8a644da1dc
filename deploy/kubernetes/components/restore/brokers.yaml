# This patch adds the restore to a StatefulSet of brokers. Kustomize ignores the name below.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: brokers
spec:
  template:
    spec:
      initContainers:
        # Kafka's image formats an empty volume. This container first restores the volume's RF=1 partitions.
        - name: walbridge-restore
          image: walbridge
          args:
            - backup
            - restore
            - --cluster-id=$(CLUSTER_ID)
            - --broker=$(NODE_ID)
            - --log-dir=$(LOG_DIR) # With several directories in log.dirs, repeat this flag for each.
            - --bootstrap-server=kafka:9092
            - --accept-data-loss=$(ACCEPT_DATA_LOSS)
          env:
            - {name: CLUSTER_ID, value: from the container kafka}
            - {name: LOG_DIR, value: from the container kafka}
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
          envFrom:
            - configMapRef: {name: walbridge-restore}
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 8Gi} # The broker's memory is unused until this container has ended.
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: walbridge-config, mountPath: /etc/walbridge, readOnly: true}
            - {name: data, mountPath: /var/lib/kafka/data}
