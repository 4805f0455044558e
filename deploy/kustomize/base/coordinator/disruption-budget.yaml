apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordinator
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  # The remaining coordinators take over the requests.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: coordinator
