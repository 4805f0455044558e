# No kustomization lists this file, so that deleting the overlay deletes no data and no secret.
apiVersion: v1
kind: Namespace
metadata:
  name: circlet-dev
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
