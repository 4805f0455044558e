apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# The alert rules, and the dashboards with the label that Grafana's sidecar looks for.
generatorOptions:
  # Prometheus and Grafana refer to these ConfigMaps by name.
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
