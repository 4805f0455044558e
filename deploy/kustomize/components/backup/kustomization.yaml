apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Once a day all storage pods back themselves up, while they serve, to a volume that they share (docs/operations/backup.md). The job fails when one of
# them does. It needs a token with "admin" of all buckets in the Secret "circlet-operator".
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
          # When the job says so.
          name: CIRCLET_BACKUP_EVERY_HOURS
          value: "0"
