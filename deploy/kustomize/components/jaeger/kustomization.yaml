apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Sends every trace to a Jaeger v2 that keeps the last 100,000 in memory. Open it with "kubectl port-forward
# service/jaeger 16686".
resources:
  - jaeger.yaml
configMapGenerator:
  - name: circlet
    behavior: merge
    literals:
      - OTEL_EXPORTER_OTLP_ENDPOINT=http://jaeger:4318
      - OTEL_TRACES_SAMPLER=parentbased_traceidratio
      - OTEL_TRACES_SAMPLER_ARG=1
