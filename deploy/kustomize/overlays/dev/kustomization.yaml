apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# For one's own machine (kind, minikube): small, traced, on one node.
# The files in secrets/ are made by "npm run k8s:secrets -- deploy/kustomize/overlays/dev/secrets", and are in no repository.
namespace: circlet-dev
resources:
  - ../../base
  - namespace.yaml
components:
  - ../../components/jaeger
images:
  - name: circlet-coordinator
    newTag: 0.1.0
  - name: circlet-storage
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
