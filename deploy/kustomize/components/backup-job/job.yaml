apiVersion: batch/v1
kind: CronJob
metadata:
  name: circlet-backups
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: backup
spec:
  schedule: "17 6 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: circlet
            app.kubernetes.io/component: backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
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
              command: [node, /app/cli/bin/circlet.mjs, backup, --all]
              env:
                - name: CIRCLET_ADMIN
                  value: http://circlet-admin:8180
                - name: CIRCLET_TOKEN_FILE
                  value: /secrets/operator/token
              resources:
                requests:
                  cpu: 50m
                  memory: 128Mi
                limits:
                  memory: 128Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: operator
                  mountPath: /secrets/operator
                  readOnly: true
          volumes:
            - name: operator
              secret:
                secretName: circlet-operator
                defaultMode: 0444
