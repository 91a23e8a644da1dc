# The cluster with the daemon, and with a restore before every start of a broker. RF=1 topics need this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../daemon]
components: [../../components/restore, ../../settings]
