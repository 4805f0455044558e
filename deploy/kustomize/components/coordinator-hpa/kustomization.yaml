apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - autoscaler.yaml
patches:
  # Otherwise each "kubectl apply" would reset the replica count.
  - target:
      kind: Deployment
      name: coordinator
    patch: |-
      - op: remove
        path: /spec/replicas
  # Clients use the coordinators of their own zone, or all if it has none that is ready.
  - target:
      kind: Service
      name: circlet
    patch: |-
      - op: add
        path: /spec/trafficDistribution
        value: PreferClose
