apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nats
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: nats
spec:
  # Pods connect to the others within a tenth of a second.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: nats
