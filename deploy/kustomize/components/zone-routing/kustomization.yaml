apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Clients use the coordinators of their own zone, or all if it has none that is ready. The autoscaler then misses a
# load that comes from one zone (docs/operations/zones.md). List this after "autoscaler", which it patches.
patches:
  # This means the same as PreferSameZone, which Kubernetes refuses before 1.34.
  - target:
      kind: Service
      name: circlet
    patch: |-
      - op: add
        path: /spec/trafficDistribution
        value: PreferClose
  # Two in each of three zones, so that a client whose coordinator hangs has another in its zone.
  - target:
      kind: HorizontalPodAutoscaler
      name: coordinator
    patch: |-
      - op: replace
        path: /spec/minReplicas
        value: 6
