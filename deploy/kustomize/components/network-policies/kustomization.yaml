apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Denies all traffic that policies.yaml does not allow. Label client pods "circlet-client: true", or their
# namespace "circlet-clients: true"; the ingress controller is a client too. Label the namespace of Prometheus
# "circlet-metrics: true".
resources:
  - policies.yaml
