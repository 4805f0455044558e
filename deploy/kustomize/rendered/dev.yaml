apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-dev
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: circlet-scale-reader
  namespace: circlet-dev
rules:
- apiGroups:
  - apps
  resourceNames:
  - storage
  resources:
  - statefulsets
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
- apiGroups:
  - ""
  resources:
  - namespaces
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - pods/eviction
  verbs:
  - create
- apiGroups:
  - ""
  resources:
  - events
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: circlet-scale-reader
  namespace: circlet-dev
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: circlet-scale-reader
subjects:
- kind: ServiceAccount
  name: storage
  namespace: circlet-dev
---
apiVersion: v1
data:
  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  OTEL_TRACES_SAMPLER: parentbased_traceidratio
  OTEL_TRACES_SAMPLER_ARG: "1"
  RESTORE_BACKUP: ""
kind: ConfigMap
metadata:
  name: circlet-defaults-t2bt2chdkh
  namespace: circlet-dev
---
apiVersion: v1
data:
  CIRCLET_CLUSTER: circlet
  CIRCLET_INITIAL_MEMBERS: storage-0,storage-1,storage-2
  CIRCLET_NATS_SERVERS: nats://nats-0.nats:4222,nats://nats-1.nats:4222,nats://nats-2.nats:4222
  CIRCLET_VNODES: "256"
  RESTORE_FROM: $(BACKUPS)
kind: ConfigMap
metadata:
  name: circlet-fc64ggd62m
  namespace: circlet-dev
---
apiVersion: v1
data:
  config.yaml: |
    # Jaeger keeps a number of traces, whatever their size. A put takes 10 kB, and a large transaction or batch a hundred times
    # as much. So while memory is short, Jaeger stores only the HTTP span of each request. Those small traces push the large
    # ones out, and it then stores all spans again.
    extensions:
      jaeger_storage:
        backends:
          traces:
            memory:
              max_traces: 10000
      jaeger_query:
        storage:
          traces: traces
      healthcheckv2:
        use_v2: true
        http:
          endpoint: ${env:JAEGER_LISTEN_HOST}:13133
    receivers:
      otlp:
        protocols:
          grpc:
            endpoint: ${env:JAEGER_LISTEN_HOST}:4317
          http:
            endpoint: ${env:JAEGER_LISTEN_HOST}:4318
    processors:
      batch: {}
      # A filter drops the spans that match.
      filter/keep-http:
        traces:
          span: ['attributes["http.request.method"] == nil']
      filter/keep-others:
        traces:
          span: ['attributes["http.request.method"] != nil']
      # It refuses spans above 500 MiB, which is limit_mib less spike_limit_mib. It first collects garbage, so that only
      # stored traces count.
      memory_limiter:
        check_interval: 1s
        limit_mib: 750
        spike_limit_mib: 250
        min_gc_interval_when_soft_limited: 0s
    exporters:
      jaeger_storage_exporter:
        trace_storage: traces
    service:
      extensions: [jaeger_storage, jaeger_query, healthcheckv2]
      pipelines:
        traces/http:
          receivers: [otlp]
          processors: [filter/keep-http, batch]
          exporters: [jaeger_storage_exporter]
        traces/others:
          receivers: [otlp]
          # After "batch", a refusal does not reach the sender, which would send its HTTP spans again.
          processors: [filter/keep-others, batch, memory_limiter]
          exporters: [jaeger_storage_exporter]
kind: ConfigMap
metadata:
  name: circlet-jaeger-547f5tfm7b
  namespace: circlet-dev
---
apiVersion: v1
data:
  nats.conf: |
    # Core NATS only, without persistence. The syntax is valid from nats-server 2.9 on, but run 2.14 or later.

    # During a rotation, keys.conf overrides these with a second nkey for each role. NATS has no optional variables, so
    # the defaults are keys that no signature matches: Ed25519 has no point with y = 2 or y = 7.
    NEXT_STORAGE_NKEY: "UABAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAHWN"
    NEXT_COORDINATOR_NKEY: "UADQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAYPB"
    # The Secret "circlet-nats-keys" defines STORAGE_NKEY, COORDINATOR_NKEY, ROUTE_PASSWORD and ROUTES.
    include "../../secrets/nats/keys.conf"

    server_name: $SERVER_NAME
    listen: "0.0.0.0:4222"
    http: "0.0.0.0:8222"
    pid_file: "/run/nats/nats.pid"
    max_payload: 1MB
    # Missed pings are the only sign of a frozen peer.
    ping_interval: "5s"
    ping_max: 2
    write_deadline: "5s"
    lame_duck_grace_period: "2s"
    lame_duck_duration: "30s"

    # TLS for clients, and below for routes between servers. The file is empty unless components/nats-tls replaces
    # it.
    include "tls.conf"

    # The servers tell clients each other's addresses, so that a client can change servers without DNS.
    cluster {
      name: circlet
      include "tls.conf"
      include "routes.conf"
      listen: "0.0.0.0:6222"
      # Without TLS or a password, any process that reaches this port could publish on every subject.
      authorization { user: circlet, password: $ROUTE_PASSWORD }
      routes: $ROUTES
    }

    # Each role may use only its own subjects. A test compares these lists with "permissionsOf" in
    # shared/src/protocol/permissions.ts.
    STORAGE_PERMISSIONS: {
      publish: ["circlet.circlet.peer.*", "circlet.circlet.reply.*", "circlet.circlet.discover"]
      subscribe: ["circlet.circlet.request.*", "circlet.circlet.peer.*", "circlet.circlet.discover", "circlet.circlet.undelivered.storage.>"]
    }
    COORDINATOR_PERMISSIONS: {
      publish: ["circlet.circlet.request.*", "circlet.circlet.discover"]
      subscribe: ["circlet.circlet.reply.*", "circlet.circlet.undelivered.coordinator.>"]
    }
    authorization {
      users: [
        { nkey: $STORAGE_NKEY, permissions: $STORAGE_PERMISSIONS }
        { nkey: $NEXT_STORAGE_NKEY, permissions: $STORAGE_PERMISSIONS }
        { nkey: $COORDINATOR_NKEY, permissions: $COORDINATOR_PERMISSIONS }
        { nkey: $NEXT_COORDINATOR_NKEY, permissions: $COORDINATOR_PERMISSIONS }
      ]
    }
  routes.conf: |
    # Routes need the password. The component "nats-tls" replaces this file.
  tls.conf: |
    # No TLS. The component "nats-tls" replaces this file.
kind: ConfigMap
metadata:
  name: nats-2h76mgbck9
  namespace: circlet-dev
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: circlet
  namespace: circlet-dev
spec:
  ports:
  - name: http
    port: 80
    targetPort: http
  selector:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: circlet-admin
  namespace: circlet-dev
spec:
  ports:
  - name: admin
    port: 8180
    targetPort: admin
  selector:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
  name: jaeger
  namespace: circlet-dev
spec:
  ports:
  - name: otlp
    port: 4318
    targetPort: otlp
  - name: ui
    port: 16686
    targetPort: ui
  selector:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-dev
spec:
  clusterIP: None
  ports:
  - name: client
    port: 4222
    targetPort: client
  - name: route
    port: 6222
    targetPort: route
  - name: monitor
    port: 8222
    targetPort: monitor
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-dev
spec:
  clusterIP: None
  ports:
  - name: metrics
    port: 9464
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: coordinator
      app.kubernetes.io/name: circlet
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/component: coordinator
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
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
        - name: CIRCLET_STOP_DELAY_SECONDS
          value: "10"
        - name: CIRCLET_SECRETS_FILE
          value: /secrets/cluster/secrets
        - name: CIRCLET_ACCESS_FILE
          value: /secrets/access/access.json
        - name: CIRCLET_NATS_NKEY_FILE
          value: /secrets/nats/seed
        - name: CIRCLET_JAEGER_URL
          value: http://localhost:16686
        envFrom:
        - configMapRef:
            name: circlet-defaults-t2bt2chdkh
        - configMapRef:
            name: circlet-fc64ggd62m
        image: circlet-coordinator:0.8.0
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz/live
            port: metrics
          periodSeconds: 10
        name: coordinator
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 8180
          name: admin
        - containerPort: 9464
          name: metrics
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /healthz/ready
            port: metrics
          periodSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz/startup
            port: metrics
          periodSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /secrets/cluster
          name: cluster
          readOnly: true
        - mountPath: /secrets/access
          name: access
          readOnly: true
        - mountPath: /secrets/nats
          name: nats
          readOnly: true
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: coordinator
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: coordinator
            app.kubernetes.io/name: circlet
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: coordinator
            app.kubernetes.io/name: circlet
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 292
          secretName: circlet-cluster
      - name: access
        secret:
          defaultMode: 292
          secretName: circlet-access
      - name: nats
        secret:
          defaultMode: 292
          secretName: circlet-nats-coordinator
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: tracing
    app.kubernetes.io/name: jaeger
  name: jaeger
  namespace: circlet-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: tracing
      app.kubernetes.io/name: jaeger
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/component: tracing
        app.kubernetes.io/name: jaeger
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --config
        - /etc/jaeger/config.yaml
        env:
        - name: JAEGER_LISTEN_HOST
          value: 0.0.0.0
        - name: GOMEMLIMIT
          value: 800MiB
        image: jaegertracing/jaeger:2.20.0
        name: jaeger
        ports:
        - containerPort: 4318
          name: otlp
        - containerPort: 16686
          name: ui
        - containerPort: 13133
          name: health
        readinessProbe:
          httpGet:
            path: /status
            port: health
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/jaeger
          name: config
          readOnly: true
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir: {}
        name: tmp
      - configMap:
          name: circlet-jaeger-547f5tfm7b
        name: config
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-dev
spec:
  minReadySeconds: 35
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: nats
      app.kubernetes.io/name: circlet
  serviceName: nats
  template:
    metadata:
      labels:
        app.kubernetes.io/component: nats
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --config
        - /etc/nats/nats.conf
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: SERVER_NAME
          value: $(POD_NAME)@$(ZONE)
        - name: GOMAXPROCS
          value: "1"
        - name: GOMEMLIMIT
          value: 200MiB
        image: nats:2.14.10-alpine
        lifecycle:
          preStop:
            exec:
              command:
              - nats-server
              - --signal
              - ldm=/run/nats/nats.pid
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: monitor
          periodSeconds: 10
        name: nats
        ports:
        - containerPort: 4222
          name: client
        - containerPort: 6222
          name: route
        - containerPort: 8222
          name: monitor
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - wget -qO- http://127.0.0.1:8222/routez | grep -q remote_id
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: monitor
          periodSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/nats
          name: config
          readOnly: true
        - mountPath: /secrets/nats
          name: keys
          readOnly: true
        - mountPath: /run/nats
          name: run
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10002
        runAsNonRoot: true
        runAsUser: 10002
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: nats
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: nats
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: nats
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: nats-2h76mgbck9
        name: config
      - name: keys
        secret:
          defaultMode: 292
          secretName: circlet-nats-keys
      - emptyDir:
          sizeLimit: 1Mi
        name: run
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-dev
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: storage
      app.kubernetes.io/name: circlet
  serviceName: storage
  template:
    metadata:
      labels:
        app.kubernetes.io/component: storage
        app.kubernetes.io/name: circlet
    spec:
      automountServiceAccountToken: true
      containers:
      - env:
        - name: CIRCLET_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: CIRCLET_ZONE
          valueFrom:
            fieldRef:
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
        - name: CIRCLET_CACHE_KIB
          value: "65536"
        envFrom:
        - configMapRef:
            name: circlet-defaults-t2bt2chdkh
        - configMapRef:
            name: circlet-fc64ggd62m
        image: circlet-storage:0.8.0
        lifecycle:
          preStop:
            exec:
              command:
              - node
              - /app/storage/bin/before-stop.mjs
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz/live
            port: metrics
          periodSeconds: 10
          terminationGracePeriodSeconds: 30
        name: storage
        ports:
        - containerPort: 9464
          name: metrics
        readinessProbe:
          failureThreshold: 2
          httpGet:
            httpHeaders:
            - name: Circlet-Probe
              value: strict
            path: /healthz/ready
            port: metrics
          periodSeconds: 2
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz/startup
            port: metrics
          periodSeconds: 2
          terminationGracePeriodSeconds: 30
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /secrets/cluster
          name: cluster
          readOnly: true
        - mountPath: /secrets/nats
          name: nats
          readOnly: true
        - mountPath: /secrets/api
          name: api
          readOnly: true
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: storage
      terminationGracePeriodSeconds: 21600
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: storage
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: storage
            app.kubernetes.io/name: circlet
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 292
          secretName: circlet-cluster
      - name: nats
        secret:
          defaultMode: 292
          secretName: circlet-nats-storage
      - name: api
        projected:
          sources:
          - serviceAccountToken:
              expirationSeconds: 172800
              path: token
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 20Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/name: circlet
  name: coordinator
  namespace: circlet-dev
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: coordinator
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/name: circlet
  name: nats
  namespace: circlet-dev
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: nats
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: storage
    app.kubernetes.io/name: circlet
  name: storage
  namespace: circlet-dev
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: storage
      app.kubernetes.io/name: circlet
  unhealthyPodEvictionPolicy: AlwaysAllow
