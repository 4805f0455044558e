apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# For "ingress" and "https" with Traefik. By default, Traefik verifies a pod's certificate against its IP
# address and the public authorities, which fails.
resources:
  - servers-transport.yaml
patches:
  - patch: |-
      apiVersion: v1
      kind: Service
      metadata:
        name: circlet
        annotations:
          # The format is NAMESPACE-circlet@kubernetescrd. For another namespace, patch it in the overlay.
          traefik.ingress.kubernetes.io/service.serverstransport: circlet-production-circlet@kubernetescrd
