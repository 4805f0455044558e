apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Overlays of 0.3.0 rely on this name for both components.
components:
  - ../autoscaler
  - ../zone-routing
