# Scale this to 1 to verify or export a backup (docs/operations/backup.md). An export needs scratch space, and a
# storage pod that filled its own would be evicted.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: backup-reader
  labels: &labels
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: backup-reader
spec:
  replicas: 0
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The container only waits for "kubectl exec", and has nothing to finish.
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: circlet
          image: circlet-coordinator
          terminationMessagePolicy: FallbackToLogsOnError
          command: [node, -e, "setInterval(() => {}, 3_600_000)"]
          env:
            - name: TMPDIR
              value: /scratch
          resources:
            requests:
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
            - name: backups
              mountPath: /backups
              readOnly: true
            - name: scratch
              mountPath: /scratch
      volumes:
        - name: backups
          persistentVolumeClaim:
            claimName: circlet-backups
        - name: scratch
          emptyDir:
            sizeLimit: 20Gi
