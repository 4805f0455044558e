apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [coordinator, storage]
  podMetricsEndpoints:
    - port: metrics
