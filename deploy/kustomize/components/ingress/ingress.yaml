apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  tls:
    - hosts: [circlet.example.org]
      secretName: circlet-tls
  rules:
    - host: circlet.example.org
      http:
        paths:
          # Admin calls have a listener of their own, which nothing here leads to.
          - path: /v1
            pathType: Prefix
            backend:
              service:
                name: circlet
                port:
                  name: http
