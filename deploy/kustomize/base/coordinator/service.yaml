apiVersion: v1
kind: Service
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  selector:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
  ports:
    - name: http
      port: 80
      targetPort: http
---
# For operators: "kubectl port-forward service/circlet-admin 8180". The network policies admit only the backup
# job.
apiVersion: v1
kind: Service
metadata:
  name: circlet-admin
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  selector:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
  ports:
    - name: admin
      port: 8180
      targetPort: admin
