apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Encrypts the HTTP API and the admin listener inside the cluster too. The Secret "circlet-https" must hold
# ca.crt, tls.crt and tls.key for "circlet" and "circlet-admin". List this component after "ingress" and
# "backup", which it patches.
patches:
  - target:
      kind: Deployment
      name: coordinator
    patch: |-
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: https
          secret:
            secretName: circlet-https
            defaultMode: 0444
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value:
          name: https
          mountPath: /secrets/https
          readOnly: true
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: CIRCLET_TLS_CERT_FILE
          value: /secrets/https/tls.crt
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: CIRCLET_TLS_KEY_FILE
          value: /secrets/https/tls.key
  # Proxies such as Traefik select TLS by the port's name, number or appProtocol. Port 80 remains, and also
  # carries TLS.
  - target:
      kind: Service
      name: circlet
    patch: |-
      - op: add
        path: /spec/ports/-
        value:
          name: https
          port: 443
          targetPort: http
          appProtocol: https
  - target:
      kind: Ingress
      name: circlet
    patch: |-
      - op: add
        path: /metadata/annotations/nginx.ingress.kubernetes.io~1backend-protocol
        value: HTTPS
      - op: replace
        path: /spec/rules/0/http/paths/0/backend/service/port/name
        value: https
  - target:
      kind: CronJob
      name: circlet-backups
    patch: |-
      - op: replace
        path: /spec/jobTemplate/spec/template/spec/containers/0/env/0/value
        value: https://circlet-admin:8180
      - op: add
        path: /spec/jobTemplate/spec/template/spec/containers/0/env/-
        value:
          name: NODE_EXTRA_CA_CERTS
          value: /secrets/https/ca.crt
      - op: add
        path: /spec/jobTemplate/spec/template/spec/volumes/-
        value:
          name: https
          secret:
            secretName: circlet-https
            defaultMode: 0444
            items:
              - key: ca.crt
                path: ca.crt
      - op: add
        path: /spec/jobTemplate/spec/template/spec/containers/0/volumeMounts/-
        value:
          name: https
          mountPath: /secrets/https
          readOnly: true
