# The StatefulSet requires a headless Service. Nothing connects through it: the pods communicate over NATS.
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
