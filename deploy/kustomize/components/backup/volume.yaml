apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: circlet-backups
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 200Gi
