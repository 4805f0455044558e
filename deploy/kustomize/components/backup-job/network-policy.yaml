apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: circlet-backup
  labels:
    app.kubernetes.io/name: circlet
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: backup
  policyTypes: [Egress]
  egress:
    # DNS, to any address because its location differs between clusters. OpenShift uses port 5353.
    - ports:
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 53 }
        - { protocol: UDP, port: 5353 }
        - { protocol: TCP, port: 5353 }
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: circlet
              app.kubernetes.io/component: coordinator
      ports:
        - port: admin
