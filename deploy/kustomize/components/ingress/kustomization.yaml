apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Set the host in the overlay.
resources:
  - ingress.yaml
