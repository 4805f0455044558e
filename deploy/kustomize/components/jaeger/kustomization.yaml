apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Sends every trace to a Jaeger v2 that keeps the last 10,000 in memory. Open it with "kubectl port-forward
# service/jaeger 16686".
resources:
  - jaeger.yaml
configMapGenerator:
  - name: circlet-defaults
    behavior: merge
    literals:
      - OTEL_EXPORTER_OTLP_ENDPOINT=http://jaeger:4318
      - OTEL_TRACES_SAMPLER=parentbased_traceidratio
      - OTEL_TRACES_SAMPLER_ARG=1
  - name: circlet-jaeger
    files: [config.yaml]
patches:
  - target:
      kind: Deployment
      name: coordinator
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          # Where the browser finds Jaeger. Change it if you expose Jaeger other than by port-forward.
          name: CIRCLET_JAEGER_URL
          value: http://localhost:16686
