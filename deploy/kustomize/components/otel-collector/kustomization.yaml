apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Sends 1% of traces to an existing collector. Set its address in the overlay's ConfigMap "circlet".
configMapGenerator:
  - name: circlet-defaults
    behavior: merge
    literals:
      - OTEL_EXPORTER_OTLP_ENDPOINT=http://otel-collector.observability:4318
      - OTEL_TRACES_SAMPLER=parentbased_traceidratio
      - OTEL_TRACES_SAMPLER_ARG=0.01
