apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# The rules, and the dashboards as Grafana's sidecar takes them.
generatorOptions:
  # Others find them by name.
  disableNameSuffixHash: true
configMapGenerator:
  - name: circlet-alerts
    files:
      - alerts.yaml
  - name: circlet-dashboards
    files:
      - dashboards/serving.json
      - dashboards/converging.json
      - dashboards/filling.json
      - dashboards/slow.json
    options:
      labels:
        grafana_dashboard: "1"
