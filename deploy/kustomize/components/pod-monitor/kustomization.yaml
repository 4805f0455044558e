apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# For the Prometheus Operator, which ignores the annotations of the component "prometheus".
resources:
  - pod-monitor.yaml
