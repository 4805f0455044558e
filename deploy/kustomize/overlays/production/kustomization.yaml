apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Spread over zones, encrypted and scaled. Set the images, the host of the ingress and the address of the collector.
# The files in secrets/ are made by "npm run k8s:secrets -- deploy/kustomize/overlays/production/secrets", and are in no repository.
namespace: circlet-production
resources:
  - ../../base
  - namespace.yaml
components:
  - ../../components/otel-collector
  - ../../components/prometheus
  - ../../components/nats-tls
  - ../../components/network-policies
  - ../../components/coordinator-hpa
  - ../../components/ingress
  - ../../components/https
  # It needs a storage class for volumes that all pods can write (ReadWriteMany): name it there, or no storage pod starts.
  # - ../../components/backup
  # - ../../components/restore
# From your own registry, better by digest than by tag: docs/operations/kubernetes.md says how they are built.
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
replicas:
  - name: storage
    count: 5
patches:
  # Rather one less than two on one node. Zones are only preferred: a volume cannot leave its own, and would keep a pod from coming back.
  - target:
      kind: StatefulSet
      name: storage
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: circlet
                    app.kubernetes.io/component: storage
  - target:
      kind: StatefulSet
      name: nats
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: circlet
                    app.kubernetes.io/component: nats
  - target:
      kind: StatefulSet
      name: storage
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value:
          requests:
            cpu: "2"
            memory: 4Gi
          limits:
            memory: 4Gi
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: CIRCLET_CACHE_KIB
          value: "2097152"
