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
