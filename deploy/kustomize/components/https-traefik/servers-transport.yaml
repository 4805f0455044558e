apiVersion: traefik.io/v1alpha1
kind: ServersTransport
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  serverName: circlet
  rootCAs:
    - secret: circlet-https
  forwardingTimeouts:
    # The proxy must close an idle connection before the coordinator does, at 65 s.
    idleConnTimeout: 60s
