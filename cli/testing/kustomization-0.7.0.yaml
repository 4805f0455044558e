apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# This file is yours to edit. "circlet kubernetes upgrade" replaces upstream/, so change that by patches here.
namespace: circlet
resources:
  - upstream/kustomize/base
  - namespace.yaml
components:
  - upstream/kustomize/components/prometheus
  - upstream/kustomize/components/nats-tls
  - upstream/kustomize/components/network-policies
  - upstream/kustomize/components/autoscaler
  # Saves traffic between zones, but needs six coordinators and an even load: docs/operations/zones.md.
  # - upstream/kustomize/components/zone-routing
  - upstream/kustomize/components/ingress
  # Add further components, such as those for backups, here: "https" patches what comes before it.
  - upstream/kustomize/components/https
images:
  - name: circlet-coordinator
    newName: registry.example.org/circlet-coordinator
    newTag: "1.0"
  - name: circlet-storage
    newName: registry.example.org/circlet-storage
    newTag: "1.0"
replicas:
  # Keep this a multiple of the number of zones, or the pods of the smaller zones hold more data.
  - name: storage
    count: 6
configMapGenerator:
  - name: circlet
    behavior: merge
    literals:
      # This cannot change after the first apply. Allow three vnodes for each storage pod that you may ever have.
      - CIRCLET_VNODES=256
      # Without this, a new cluster has N=3, and a restored one has the N of its backup.
      # - CIRCLET_REPLICAS=3
# Git ignores secrets/. Once the cluster runs, "circlet kubernetes" moves these into it, and removes them here.
secretGenerator:
  - name: circlet-cluster
    files: [secrets=secrets/cluster]
  - name: circlet-nats-storage
    files: [seed=secrets/storage.seed]
  - name: circlet-nats-coordinator
    files: [seed=secrets/coordinator.seed]
  - name: circlet-nats-keys
    files: [keys.conf=secrets/nats-keys.conf]
  # The rest keep their names when they change, so that pods reload them instead of restarting.
  - name: circlet-access
    files: [secrets/access.json]
    options: { disableNameSuffixHash: true }
  - name: circlet-operator
    files: [secrets/token]
    options: { disableNameSuffixHash: true }
  - name: circlet-ca
    type: kubernetes.io/tls
    files: [tls.crt=secrets/ca.crt, tls.key=secrets/ca.key]
    options: { disableNameSuffixHash: true }
  - name: circlet-https
    type: kubernetes.io/tls
    files: [tls.crt=secrets/circlet-https.crt, tls.key=secrets/circlet-https.key, secrets/ca.crt]
    options: { disableNameSuffixHash: true }
  - name: circlet-nats-tls
    type: kubernetes.io/tls
    files: [tls.crt=secrets/circlet-nats-tls.crt, tls.key=secrets/circlet-nats-tls.key, secrets/ca.crt]
    options: { disableNameSuffixHash: true }
  - name: circlet-nats-client-tls
    type: kubernetes.io/tls
    files:
      [
        tls.crt=secrets/circlet-nats-client-tls.crt,
        tls.key=secrets/circlet-nats-client-tls.key,
        secrets/ca.crt,
      ]
    options: { disableNameSuffixHash: true }
  - name: circlet-tls
    type: kubernetes.io/tls
    files: [tls.crt=secrets/circlet-tls.crt, tls.key=secrets/circlet-tls.key, secrets/ca.crt]
    options: { disableNameSuffixHash: true }
patches:
  # The volume size. After the first apply, follow "Grow the volumes" in docs/operations/kubernetes.md.
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - { op: replace, path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage, value: 20Gi }
  # The resources of a storage pod. Its cache follows the memory limit.
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value: { requests: { cpu: "2", memory: 4Gi }, limits: { memory: 4Gi } }
  # Never put two storage pods, or two NATS servers, on one machine.
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: circlet, app.kubernetes.io/component: storage }
  - target: { kind: StatefulSet, name: nats }
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: circlet, app.kubernetes.io/component: nats }
  - target: { kind: Ingress, name: circlet }
    patch: |-
      - { op: add, path: /spec/ingressClassName, value: nginx }
      - { op: replace, path: /spec/rules/0/host, value: kv.example.org }
      - { op: replace, path: /spec/tls/0/hosts/0, value: kv.example.org }
  # Lets the proxy's pods through the network policy.
  - target: { kind: NetworkPolicy, name: circlet-coordinator }
    patch: |-
      - op: add
        path: /spec/ingress/-
        value:
          from:
            - { namespaceSelector: {}, podSelector: { matchLabels: { app.kubernetes.io/name: ingress-nginx } } }
          ports: [{ port: http }]
