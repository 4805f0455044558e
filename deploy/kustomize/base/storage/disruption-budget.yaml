apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: storage
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
spec:
  # With N=3 and quorums of 2, one pod may be down. With two down, requests for some keys would fail.
  # A higher N needs no change here, because pods wait for each other and stop one at a time.
  # A pod that refills is not Ready, so it counts as down.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: storage
