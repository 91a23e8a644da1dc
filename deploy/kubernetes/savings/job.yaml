apiVersion: batch/v1
kind: Job
metadata:
  name: walbridge-savings
  labels: {walbridge: client} # ../settings adds --bootstrap-server.
spec:
  backoffLimit: 0 # A partial report fails the Job. Its log then has the report and the cause.
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: savings
          image: walbridge
          args: [savings, --for=10m, --output=html] # The log has a summary, and then the page.
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
