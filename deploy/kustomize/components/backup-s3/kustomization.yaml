apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Daily backups to an S3-compatible store (docs/operations/backup.md). The Secret "circlet-backup-s3" must hold
# CIRCLET_BACKUP_URL, and the AWS_* variables that the store needs. "network-policies" lets storage pods reach
# port 443: allow any other port of your store in the overlay. For a private CA, put ca.crt into the ConfigMap
# "circlet-backup-ca", and set AWS_CA_BUNDLE=/ca/backup/ca.crt.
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
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: circlet-backup-ca
          configMap:
            name: circlet-backup-ca
            optional: true
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value:
          name: circlet-backup-ca
          mountPath: /ca/backup
          readOnly: true
