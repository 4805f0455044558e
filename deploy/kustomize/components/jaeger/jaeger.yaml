apiVersion: apps/v1
kind: Deployment
metadata:
  name: jaeger
  labels: &labels
    app.kubernetes.io/name: jaeger
    app.kubernetes.io/component: tracing
spec:
  replicas: 1
  selector:
    matchLabels: *labels
  strategy:
    type: Recreate
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: jaeger
          image: jaegertracing/jaeger:2.20.0
          terminationMessagePolicy: FallbackToLogsOnError
          args: [--config, /etc/jaeger/config.yaml]
          env:
            - name: JAEGER_LISTEN_HOST
              value: 0.0.0.0
            # Go would let its heap grow to twice the stored traces. Keep this between limit_mib in config.yaml and the
            # container's limit.
            - name: GOMEMLIMIT
              value: 800MiB
          ports:
            - name: otlp
              containerPort: 4318
            - name: ui
              containerPort: 16686
            - name: health
              containerPort: 13133
          readinessProbe:
            httpGet:
              path: /status
              port: health
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: config
              mountPath: /etc/jaeger
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap:
            name: circlet-jaeger
---
apiVersion: v1
kind: Service
metadata:
  name: jaeger
  labels:
    app.kubernetes.io/name: jaeger
    app.kubernetes.io/component: tracing
spec:
  selector:
    app.kubernetes.io/name: jaeger
    app.kubernetes.io/component: tracing
  ports:
    - name: otlp
      port: 4318
      targetPort: otlp
    - name: ui
      port: 16686
      targetPort: ui
