apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# A Gateway API route, in place of the component "ingress". Set the host and your Gateway in the overlay.
resources:
  - route.yaml
