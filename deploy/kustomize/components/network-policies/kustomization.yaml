apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Nobody reaches anything but what is said here. Pods of clients have the label "circlet-client: true", or their namespace "circlet-clients: true": that of
# the ingress controller needs it too. The namespace of Prometheus has "circlet-metrics: true".
resources:
  - policies.yaml
