apiVersion: v1
kind: ServiceAccount
metadata:
  name: nats
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: nats
automountServiceAccountToken: false
