apiVersion: apps/v1
kind: Deployment
metadata:
  name: coordinator
  labels: &labels
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: coordinator
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: &pod
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
          matchLabelKeys: [pod-template-hash]
      # Gives requests in flight time to finish.
      terminationGracePeriodSeconds: 40
      containers:
        - name: coordinator
          image: circlet-coordinator
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - name: http
              containerPort: 8080
            - name: admin
              containerPort: 8180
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
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: CIRCLET_HOST
              value: 0.0.0.0
            - name: CIRCLET_ADMIN_LISTEN
              value: 0.0.0.0:8180
            - name: CIRCLET_METRICS_HOST
              value: 0.0.0.0
            - name: CIRCLET_METRICS_PORT
              value: "9464"
            # Clients with an open connection still send requests after the preStop hook.
            - name: CIRCLET_STOP_DELAY_SECONDS
              value: "10"
            - name: CIRCLET_SECRETS_FILE
              value: /secrets/cluster/secrets
            - name: CIRCLET_ACCESS_FILE
              value: /secrets/access/access.json
            - name: CIRCLET_NATS_NKEY_FILE
              value: /secrets/nats/seed
          startupProbe: &probe
            httpGet:
              path: /healthz/startup
              port: metrics
            periodSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet:
              path: /healthz/ready
              port: metrics
            periodSeconds: 2
            failureThreshold: 2
          livenessProbe:
            httpGet:
              path: /healthz/live
              port: metrics
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              # Keeps serving until load balancers have removed the pod.
              sleep:
                seconds: 5
          resources:
            requests:
              cpu: 500m
              memory: 256Mi
            limits:
              memory: 512Mi
          securityContext: &container
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: cluster
              mountPath: /secrets/cluster
              readOnly: true
            - name: access
              mountPath: /secrets/access
              readOnly: true
            - name: nats
              mountPath: /secrets/nats
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: cluster
          secret:
            secretName: circlet-cluster
            defaultMode: 0444
        - name: access
          secret:
            secretName: circlet-access
            defaultMode: 0444
        - name: nats
          secret:
            secretName: circlet-nats-coordinator
            defaultMode: 0444
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
