apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  parentRefs:
    # The listener holds the certificate and must allow routes from this namespace. Use HTTPS: requests carry
    # tokens.
    - name: gateway
      namespace: gateway-system
      sectionName: https
  hostnames: [circlet.example.org]
  rules:
    # The admin listener is not routed. This route cannot set two things that the gateway must do:
    # - Make no retries, because a retried write is a second write. Gateway API defines no default.
    # - Pass %2F and %5C unchanged, or keys with / or \ fail. For Envoy Gateway, set
    #   path.escapedSlashesAction: KeepUnchanged in a ClientTrafficPolicy.
    - matches:
        - path:
            type: PathPrefix
            value: /v1
      backendRefs:
        - name: circlet
          port: 80
      timeouts:
        # A client may request a timeout of 60 s.
        request: 75s
    - matches:
        - path:
            type: PathPrefix
            value: /v1/watch
      backendRefs:
        - name: circlet
          port: 80
      timeouts:
        # The timeout covers the whole response, and a watch has no end. 0s turns it off.
        request: 0s
