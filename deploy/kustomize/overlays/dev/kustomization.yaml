apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# For a single machine (kind, minikube): small resource requests, and every request traced.
# Create the files in secrets/ with "npm run k8s:secrets -- deploy/kustomize/overlays/dev/secrets". Git
# ignores them.
namespace: circlet-dev
resources:
  - ../../base
  - namespace.yaml
components:
  - ../../components/jaeger
images:
  - name: circlet-coordinator
    newTag: 0.7.0
  - name: circlet-storage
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
replicas:
  - name: coordinator
    count: 1
patches:
  - target:
      kind: (Deployment|StatefulSet)
      name: (coordinator|storage|nats)
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/resources/requests
        value:
          cpu: 50m
          memory: 128Mi
  # On RocksDB, the indexes of a full volume can take this much (docs/operations/sizing.md).
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 4Gi }
      # The cache would otherwise follow that limit, far beyond the request.
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: CIRCLET_CACHE_KIB, value: "65536" } }
