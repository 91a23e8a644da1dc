apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: brokers
spec:
  template:
    spec:
      initContainers:
        - name: walbridge-agent
          image: walbridge-agent
          args: [copy-agent, /agent]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
          securityContext: &restricted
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
            - {name: walbridge-run, mountPath: /run/walbridge}
        # No readiness probe: if the daemon is down, the broker falls back to direct replication and stays ready.
        - name: walbridge
          image: walbridge
          args: [serve, --config, /etc/walbridge/walbridge.yaml]
          ports:
            - {name: daemon-metrics, containerPort: 9477}
          livenessProbe: # fails if a frame writer is stuck, but not during a bucket outage
            httpGet: {path: /livez, port: daemon-metrics}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 768Mi}
            limits: {memory: 768Mi} # No CPU limit: throttling causes timeouts and fallback to direct replication.
          securityContext: *restricted
          lifecycle:
            preStop: {sleep: {seconds: 10}} # lets the broker finish its uploads during shutdown
          volumeMounts:
            - {name: walbridge-config, mountPath: /etc/walbridge, readOnly: true}
            - {name: walbridge-run, mountPath: /run/walbridge}
      volumes:
        - name: walbridge-config
          configMap: {name: walbridge}
        - name: walbridge-agent
          emptyDir: {sizeLimit: 64Mi}
        - name: walbridge-run
          emptyDir: {sizeLimit: 1Mi}
