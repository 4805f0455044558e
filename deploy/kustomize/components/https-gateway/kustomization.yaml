apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# The Gateway connects to the coordinators over TLS and verifies their certificate. List this component after
# "gateway" and "https". The ConfigMap "circlet-ca" must hold the issuer's certificate as ca.crt.
resources:
  - backend-tls-policy.yaml
patches:
  - target:
      kind: HTTPRoute
      name: circlet
    patch: |-
      - op: replace
        path: /spec/rules/0/backendRefs/0/port
        value: 443
      - op: replace
        path: /spec/rules/1/backendRefs/0/port
        value: 443
