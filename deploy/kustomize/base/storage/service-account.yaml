apiVersion: v1
kind: ServiceAccount
metadata:
  name: storage
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
automountServiceAccountToken: false
