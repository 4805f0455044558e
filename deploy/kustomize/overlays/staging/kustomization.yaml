apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Like production, but smaller and with every request traced. The backup volume needs a ReadWriteMany storage
# class.
# Create the files in secrets/ with "npm run k8s:secrets -- deploy/kustomize/overlays/staging/secrets". Git
# ignores them.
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
# Use your own registry, preferably with digests. docs/operations/kubernetes.md explains how to build the
# images.
images:
  - name: circlet-coordinator
    newName: registry.example.org/circlet-coordinator
    newTag: 0.7.0
  - name: circlet-storage
    newName: registry.example.org/circlet-storage
    newTag: 0.7.0
secretGenerator:
  - name: circlet-cluster
    files: [secrets=secrets/cluster]
  - name: circlet-access
    files: [secrets/access.json]
    options:
      # Coordinators reload this file. A hashed name would restart them all on every change.
      disableNameSuffixHash: true
  - name: circlet-nats-storage
    files: [seed=secrets/storage.seed]
  - name: circlet-nats-coordinator
    files: [seed=secrets/coordinator.seed]
  - name: circlet-nats-keys
    files: [keys.conf=secrets/nats-keys.conf]
patches:
  # On RocksDB, the indexes of a full volume can take this much (docs/operations/sizing.md).
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 4Gi }
      # The cache would otherwise follow that limit, far beyond the request.
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: CIRCLET_CACHE_KIB, value: "65536" } }
