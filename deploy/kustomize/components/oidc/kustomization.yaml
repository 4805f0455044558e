apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Coordinators take JWTs of your provider as well: set it here or in the overlay. They have to reach it: name this component behind
# "network-policies", if you have that.
configMapGenerator:
  - name: circlet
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
