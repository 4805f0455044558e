apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Coordinators also accept JWTs from your provider. Set the issuer in the overlay's ConfigMap "circlet".
# List this component after "network-policies", so that it can allow egress to the provider.
configMapGenerator:
  - name: circlet-defaults
    behavior: merge
    literals:
      - CIRCLET_OIDC_ISSUER=https://login.example.org
patches:
  - target:
      kind: NetworkPolicy
      name: circlet-coordinator
    patch: |
      - op: add
        path: /spec/egress/-
        value:
          ports:
            - port: 443
