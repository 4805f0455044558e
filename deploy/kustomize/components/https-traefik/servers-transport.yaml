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
    # A coordinator closes an idle connection after 65 s, and the proxy must be first.
    idleConnTimeout: 60s
