# Names for the pods, which the StatefulSet needs. Nothing connects to them: they talk over NATS.
apiVersion: v1
kind: Service
metadata:
  name: storage
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
  ports:
    - name: metrics
      port: 9464
      targetPort: metrics
