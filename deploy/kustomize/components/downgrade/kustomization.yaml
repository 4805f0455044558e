apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# For a rollback to store format 6 (docs/operations/upgrading.md). List this component after "backup", and set the
# image "circlet-downgrade" to the newer storage image.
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
              - name: downgrade
                image: circlet-downgrade
                args: [downgrade, --data-dir, /data/store]
                resources:
                  requests: { cpu: 50m, memory: 512Mi }
                  limits: { memory: 512Mi }
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: { drop: [ALL] }
                volumeMounts:
                  - { name: data, mountPath: /data }
                  - { name: tmp, mountPath: /tmp }
