# This patch adds the agent to a StatefulSet of brokers. Kustomize ignores the name below.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: brokers
spec:
  template:
    spec:
      # Kubernetes would otherwise give the pod variables for every Service, such as KAFKA_WALBRIDGE_EXPORTER_PORT for one named
      # kafka-walbridge-exporter. Kafka's image turns them into properties, and an unknown property of Walbridge stops the broker.
      enableServiceLinks: false
      initContainers:
        # This container copies the agent's jar to a volume, from which the broker loads it.
        - name: walbridge-agent
          image: walbridge-agent
          args: [copy-agent, /agent]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: walbridge-agent, mountPath: /agent}
      containers:
        - name: kafka
          env:
            - {name: KAFKA_OPTS, value: "-javaagent:/agent/walbridge-agent.jar"}
          volumeMounts:
            - {name: walbridge-agent, mountPath: /agent, readOnly: true}
      volumes:
        - name: walbridge-agent
          emptyDir: {sizeLimit: 64Mi}
