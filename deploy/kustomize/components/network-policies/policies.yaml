apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: circlet-nothing-else
  labels: &circlet
    app.kubernetes.io/name: circlet
spec:
  podSelector:
    matchLabels: *circlet
  policyTypes: [Ingress, Egress]
  egress:
    # DNS, to any address because its location differs between clusters. OpenShift uses port 5353.
    - ports:
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 53 }
        - { protocol: UDP, port: 5353 }
        - { protocol: TCP, port: 5353 }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: circlet-coordinator
  labels:
    app.kubernetes.io/name: circlet
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: coordinator
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              circlet-client: "true"
        - namespaceSelector:
            matchLabels:
              circlet-clients: "true"
      ports:
        - port: http
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: backup
      ports:
        - port: admin
    - from:
        - namespaceSelector:
            matchLabels:
              circlet-metrics: "true"
      ports:
        - port: metrics
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: circlet
              app.kubernetes.io/component: nats
      ports:
        - port: 4222
    # Traces.
    - ports:
        - port: 4318
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: circlet-storage
  labels:
    app.kubernetes.io/name: circlet
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: storage
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              circlet-metrics: "true"
      ports:
        - port: metrics
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: circlet
              app.kubernetes.io/component: nats
      ports:
        - port: 4222
    - ports:
        - port: 4318
    # The Kubernetes API, from which a terminating pod learns whether to stop, wait or drain.
    - ports:
        - port: 443
        - port: 6443
        - port: 8443
        - port: 16443
    # The agent of EKS Pod Identity, which gives a pod its credentials for S3.
    - to:
        - ipBlock: { cidr: 169.254.170.23/32 }
        - ipBlock: { cidr: "fd00:ec2::23/128" }
      ports:
        - port: 80
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: circlet-nats
  labels:
    app.kubernetes.io/name: circlet
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: circlet
      app.kubernetes.io/component: nats
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - key: app.kubernetes.io/component
                operator: In
                values: [coordinator, storage]
            matchLabels:
              app.kubernetes.io/name: circlet
      ports:
        - port: client
    - from: &each-other
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: circlet
              app.kubernetes.io/component: nats
      ports:
        - port: route
    - from:
        - namespaceSelector:
            matchLabels:
              circlet-metrics: "true"
      ports:
        - port: monitor
  egress:
    - to: *each-other
      ports:
        - port: 6222
