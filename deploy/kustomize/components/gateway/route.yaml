apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: circlet
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: coordinator
spec:
  parentRefs:
    # Its listener has the certificate, and must allow routes of this namespace. Tokens must not travel over a plain listener.
    - name: gateway
      namespace: gateway-system
      sectionName: https
  hostnames: [circlet.example.org]
  rules:
    # No retries: a repeated write is another write. The admin listener is not routed.
    - matches:
        - path:
            type: PathPrefix
            value: /v1
      backendRefs:
        - name: circlet
          port: 80
      timeouts:
        # A client may ask for a timeout of 60 s.
        request: 75s
