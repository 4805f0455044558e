# No kustomization lists this file, so that deleting the overlay deletes no data and no secret.
apiVersion: v1
kind: Namespace
metadata:
  name: circlet-staging
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: circlet-backups
  namespace: circlet-staging
spec:
  # User 10001 must be able to write to the volume's root. Many ReadWriteMany drivers ignore fsGroup.
  accessModes: [ReadWriteMany]
  # storageClassName: YOUR-RWX-CLASS
  resources: { requests: { storage: 200Gi } }
