apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Daily backups to an S3-compatible store (docs/operations/backup.md). The Secret "circlet-backup-s3" must hold
# CIRCLET_BACKUP_URL, and the AWS_* variables that the store needs. "network-policies" lets storage pods reach
# port 443: allow any other port of your store in the overlay.
components:
  - ../backup-job
patches:
  - target:
      kind: StatefulSet
      name: storage
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/envFrom/-
        value:
          secretRef:
            name: circlet-backup-s3
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          # For the component "restore".
          name: BACKUPS
          value: $(CIRCLET_BACKUP_URL)
