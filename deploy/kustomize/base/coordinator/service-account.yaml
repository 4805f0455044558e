apiVersion: v1
kind: ServiceAccount
metadata:
  name: coordinator
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
automountServiceAccountToken: false
