apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: storage
  labels: &labels
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
spec:
  serviceName: storage
  replicas: 3
  # The pods need each other to found the cluster and to become ready, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  persistentVolumeClaimRetentionPolicy:
    # A pod that has left the cluster leaves an empty volume, which a later scale-up reuses.
    whenScaled: Retain
    whenDeleted: Retain
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: storage
      # Needed only for the Role `circlet-scale-reader`.
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      # A pod waits until the others are up and have their data, and one that is scaled away hands over its own
      # first. Otherwise it stops within seconds.
      # Most clouds wait less: docs/reference/stop-guard.md.
      terminationGracePeriodSeconds: 21600
      containers:
        - name: storage
          image: circlet-storage
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - name: metrics
              containerPort: 9464
          envFrom:
            - configMapRef:
                name: circlet-defaults
            - configMapRef:
                name: circlet
          env:
            - name: CIRCLET_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CIRCLET_ZONE
              valueFrom:
                fieldRef:
                  # Kubernetes 1.35 and later copy this label from the node. Without it, all pods are in one
                  # zone.
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: CIRCLET_DATA_DIR
              value: /data/store
            - name: CIRCLET_JOINS_BY_ITSELF
              value: "true"
            - name: CIRCLET_METRICS_HOST
              value: 0.0.0.0
            - name: CIRCLET_METRICS_PORT
              value: "9464"
            - name: CIRCLET_SECRETS_FILE
              value: /secrets/cluster/secrets
            - name: CIRCLET_NATS_NKEY_FILE
              value: /secrets/nats/seed
          startupProbe:
            httpGet:
              path: /healthz/startup
              port: metrics
            periodSeconds: 2
            failureThreshold: 300
            # A hung pod cannot hand over its data, so it does not get the long grace period.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet:
              path: /healthz/ready
              port: metrics
              # Keeps the pod unready while it refills, which holds back rollouts and evictions.
              httpHeaders:
                - name: Circlet-Probe
                  value: strict
            periodSeconds: 2
            failureThreshold: 2
          livenessProbe:
            httpGet:
              path: /healthz/live
              port: metrics
            periodSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          lifecycle:
            preStop:
              exec:
                command: [node, /app/storage/bin/before-stop.mjs]
          resources:
            requests:
              cpu: 500m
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
            - name: nats
              mountPath: /secrets/nats
              readOnly: true
            - name: api
              mountPath: /secrets/api
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: cluster
          secret:
            secretName: circlet-cluster
            defaultMode: 0444
        - name: nats
          secret:
            secretName: circlet-nats-storage
            defaultMode: 0444
        # For the preStop hook, in case the usual token expires. The kubelet renews this one daily until the pod is
        # deleted, so it then has a day left.
        - name: api
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 172800
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
  # Kubernetes refuses any later change to this template, so overlays must not add labels to it.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
