apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Adds scrape annotations, the alert rules and the Grafana dashboards.
components:
  - ../../../observability
patches:
  - target:
      kind: (Deployment|StatefulSet)
      name: (coordinator|storage)
    patch: |-
      - op: add
        path: /spec/template/metadata/annotations
        value:
          prometheus.io/scrape: "true"
          prometheus.io/port: "9464"
