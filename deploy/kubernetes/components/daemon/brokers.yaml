# This patch adds the daemon to a StatefulSet of brokers. Kustomize ignores the name below.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: brokers
spec:
  template:
    metadata:
      labels: {walbridge: daemon} # The PodMonitor selects this label.
    spec:
      containers:
        - name: kafka
          volumeMounts:
            - {name: walbridge-run, mountPath: /run/walbridge}
        # The daemon has no readiness probe, because the broker can replicate directly while the daemon is unhealthy.
        # A daemon that cannot start at all, as with an invalid configuration, still makes the pod unready.
        - name: walbridge
          image: walbridge
          args: [serve, --config, /etc/walbridge/walbridge.yaml]
          ports:
            - {name: daemon-metrics, containerPort: 9477}
          livenessProbe: # This fails if the daemon's write path is stuck, but not during an outage of the buckets.
            httpGet: {path: /livez, port: daemon-metrics}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi} # Do not limit the CPU: throttling causes timeouts, and followers then replicate directly.
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          lifecycle:
            preStop: {sleep: {seconds: 10}} # This lets the broker finish its uploads while it shuts down.
          volumeMounts:
            - {name: walbridge-config, mountPath: /etc/walbridge, readOnly: true}
            - {name: walbridge-run, mountPath: /run/walbridge}
      volumes:
        - name: walbridge-config
          configMap: {name: walbridge}
        - name: walbridge-run
          emptyDir: {sizeLimit: 1Mi}
