apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Restores a storage pod's newest backup if its volume is empty (docs/operations/backup.md). List this
# component after "backup".
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: storage
      spec:
        template:
          spec:
            initContainers:
              - name: restore
                image: circlet-storage
                args: [restore, /backups, --if-any]
                envFrom:
                  - configMapRef:
                      name: circlet
                env:
                  - name: CIRCLET_NAME
                    valueFrom:
                      fieldRef:
                        fieldPath: metadata.name
                  - name: CIRCLET_DATA_DIR
                    value: /data/store
                  - name: CIRCLET_SECRETS_FILE
                    value: /secrets/cluster/secrets
                resources:
                  requests:
                    # Kept low, because the scheduler reserves the largest request of any of the pod's
                    # containers.
                    cpu: 50m
                    memory: 512Mi
                  limits:
                    memory: 512Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities:
                    drop: [ALL]
                volumeMounts:
                  - name: data
                    mountPath: /data
                  - name: cluster
                    mountPath: /secrets/cluster
                    readOnly: true
                  - name: backups
                    mountPath: /backups
                    readOnly: true
