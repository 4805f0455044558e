apiVersion: builtin
kind: PatchTransformer
metadata:
  name: source-access
target:
  kind: StatefulSet
  name: storage
patch: |-
  - op: add
    path: /spec/template/spec/initContainers/0/envFrom/-
    value:
      prefix: RESTORE_
      secretRef:
        name: circlet-restore-s3
        optional: true
  - op: add
    path: /spec/template/spec/volumes/-
    value:
      name: circlet-restore-ca
      configMap:
        name: circlet-restore-ca
        optional: true
  - op: add
    path: /spec/template/spec/initContainers/0/volumeMounts/-
    value:
      name: circlet-restore-ca
      mountPath: /ca/restore
      readOnly: true
