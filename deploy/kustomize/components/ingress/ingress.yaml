apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
  # For ingress-nginx; docs/operations/proxies.md explains each. Traefik's defaults need no change.
  annotations:
    # A repeated PUT or DELETE is another write.
    nginx.ingress.kubernetes.io/proxy-next-upstream: "off"
    # The head of a response, with its context and metadata.
    nginx.ingress.kubernetes.io/proxy-buffer-size: 32k
    # Some releases default to 8k, and nginx refuses that beside the line above.
    nginx.ingress.kubernetes.io/proxy-busy-buffers-size: 64k
    # A batch has up to 4 MiB.
    nginx.ingress.kubernetes.io/proxy-body-size: 5m
    # A client may ask for a timeout of 60 s.
    nginx.ingress.kubernetes.io/proxy-read-timeout: "75"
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
