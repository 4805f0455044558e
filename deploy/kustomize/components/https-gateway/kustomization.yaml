apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# With "gateway" and "https", and behind both: the Gateway speaks TLS to the coordinators and verifies their certificate.
# The ConfigMap "circlet-ca" has the issuer's certificate as ca.crt.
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
