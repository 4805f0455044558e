apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
  # For ingress-nginx; see docs/operations/proxies.md. Traefik's defaults need no change.
  annotations:
    # A retried PUT or DELETE is a second write.
    nginx.ingress.kubernetes.io/proxy-next-upstream: "off"
    # Room for response headers with a large context and metadata.
    nginx.ingress.kubernetes.io/proxy-buffer-size: 32k
    # Some releases default to 8k, which nginx rejects together with the buffer size above.
    nginx.ingress.kubernetes.io/proxy-busy-buffers-size: 64k
    # A batch has up to 4 MiB.
    nginx.ingress.kubernetes.io/proxy-body-size: 5m
    # A client may request a timeout or a wait of 60 s. It limits silence, so a watch's heartbeats keep it open.
    nginx.ingress.kubernetes.io/proxy-read-timeout: "75"
spec:
  tls:
    - hosts: [circlet.example.org]
      secretName: circlet-tls
  rules:
    - host: circlet.example.org
      http:
        paths:
          # The admin listener has its own port and is not exposed.
          - path: /v1
            pathType: Prefix
            backend:
              service:
                name: circlet
                port:
                  name: http
