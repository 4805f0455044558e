apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# A daily job makes every storage pod back itself up to a shared volume (docs/operations/backup.md), and fails
# if any backup fails. The Secret "circlet-operator" must hold a token with "admin" on all buckets.
resources:
  - volume.yaml
  - job.yaml
  - network-policy.yaml
patches:
  - target:
      kind: StatefulSet
      name: storage
    patch: |-
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: backups
          persistentVolumeClaim:
            claimName: circlet-backups
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value:
          name: backups
          mountPath: /backups
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: CIRCLET_BACKUP_DIR
          value: /backups
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          # The CronJob sets the schedule.
          name: CIRCLET_BACKUP_EVERY_HOURS
          value: "0"
