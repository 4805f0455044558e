apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nats
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: nats
spec:
  # Clients move to another server within 0.1 s.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: nats
