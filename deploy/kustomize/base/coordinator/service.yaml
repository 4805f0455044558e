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
# The network policies admit only the backup job. Operators connect with "circlet --overlay".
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
