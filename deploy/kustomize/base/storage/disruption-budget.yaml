apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: storage
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
spec:
  # With three copies, two needed for each read and write, one may be away. Two would refuse some keys.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: storage
