apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - autoscaler.yaml
patches:
  # Or each "kubectl apply" would set it back.
  - target:
      kind: Deployment
      name: coordinator
    patch: |-
      - op: remove
        path: /spec/replicas
