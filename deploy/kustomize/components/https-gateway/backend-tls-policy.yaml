apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  targetRefs:
    - group: ""
      kind: Service
      name: circlet
      sectionName: https
  validation:
    hostname: circlet
    caCertificateRefs:
      - group: ""
        kind: ConfigMap
        name: circlet-ca
