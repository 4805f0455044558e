apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# As production, with all traces and less room. The volume for backups needs a storage class that all pods can write (ReadWriteMany).
# The files in secrets/ are made by "npm run k8s:secrets -- deploy/kustomize/overlays/staging/secrets", and are in no repository.
namespace: circlet-staging
resources:
  - ../../base
  - namespace.yaml
components:
  - ../../components/jaeger
  - ../../components/prometheus
  - ../../components/network-policies
  - ../../components/backup
  - ../../components/restore
  - ../../components/https
  - ../../components/oidc
# From your own registry: docs/operations/kubernetes.md says how they are built.
images:
  - name: circlet-coordinator
    newName: registry.example.org/circlet-coordinator
    newTag: 0.1.0
  - name: circlet-storage
    newName: registry.example.org/circlet-storage
    newTag: 0.1.0
secretGenerator:
  - name: circlet-cluster
    files: [secrets=secrets/cluster]
  - name: circlet-access
    files: [secrets/access.json]
    options:
      # Coordinators read it again when it changes; with a name of its own for each content they would all be started anew.
      disableNameSuffixHash: true
  - name: circlet-nats-storage
    files: [seed=secrets/storage.seed]
  - name: circlet-nats-coordinator
    files: [seed=secrets/coordinator.seed]
  - name: circlet-nats-keys
    files: [keys.conf=secrets/nats-keys.conf]
