apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nats
  labels: &labels
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: nats
spec:
  serviceName: nats
  replicas: 3
  podManagementPolicy: Parallel
  # Pods of 0.7.0 with TLS find a server only by its name, for which DNS may return a replaced pod's address for 30 s.
  # In an upgrade or a rollback, a faster rollout would leave them without a server.
  minReadySeconds: 35
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: nats
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10002
        runAsGroup: 10002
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
      # Longer than `lame_duck_duration` in nats.conf.
      terminationGracePeriodSeconds: 60
      containers:
        - name: nats
          image: nats:2.14.10-alpine
          args: [--config, /etc/nats/nats.conf]
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - name: client
              containerPort: 4222
            - name: route
              containerPort: 6222
            - name: monitor
              containerPort: 8222
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # Nodes and coordinators prefer the server whose name ends in their zone.
            - name: SERVER_NAME
              value: $(POD_NAME)@$(ZONE)
            # By default Go runs a thread for each of the machine's CPUs, and idle threads spin.
            - name: GOMAXPROCS
              value: "1"
            - name: GOMEMLIMIT
              value: 200MiB
          startupProbe:
            httpGet:
              path: /healthz
              port: monitor
            periodSeconds: 2
            failureThreshold: 60
          # A new server finds the others by name. While DNS is stale it has no route, and the disruption budget must
          # not count it.
          readinessProbe:
            exec:
              command: [sh, -c, "wget -qO- http://127.0.0.1:8222/routez | grep -q remote_id"]
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet:
              path: /healthz
              port: monitor
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              # Lame-duck mode moves clients to another server before this one stops.
              exec:
                command: [nats-server, --signal, ldm=/run/nats/nats.pid]
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/nats
              readOnly: true
            - name: keys
              mountPath: /secrets/nats
              readOnly: true
            - name: run
              mountPath: /run/nats
      volumes:
        - name: config
          configMap:
            name: nats
        - name: keys
          secret:
            secretName: circlet-nats-keys
            defaultMode: 0444
        - name: run
          emptyDir:
            sizeLimit: 1Mi
