apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Jaeger v2 with the last 100,000 traces in memory, and pods that send theirs to it. "kubectl port-forward service/jaeger 16686".
resources:
  - jaeger.yaml
configMapGenerator:
  - name: circlet
    behavior: merge
    literals:
      - OTEL_EXPORTER_OTLP_ENDPOINT=http://jaeger:4318
      - OTEL_TRACES_SAMPLER=parentbased_traceidratio
      - OTEL_TRACES_SAMPLER_ARG=1
