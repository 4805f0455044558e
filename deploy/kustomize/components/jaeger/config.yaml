# Jaeger keeps a number of traces, whatever their size. A put takes 10 kB, and a large transaction or batch a hundred times
# as much. So while memory is short, Jaeger stores only the HTTP span of each request. Those small traces push the large
# ones out, and it then stores all spans again.
extensions:
  jaeger_storage:
    backends:
      traces:
        memory:
          max_traces: 10000
  jaeger_query:
    storage:
      traces: traces
  healthcheckv2:
    use_v2: true
    http:
      endpoint: ${env:JAEGER_LISTEN_HOST}:13133
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: ${env:JAEGER_LISTEN_HOST}:4317
      http:
        endpoint: ${env:JAEGER_LISTEN_HOST}:4318
processors:
  batch: {}
  # A filter drops the spans that match.
  filter/keep-http:
    traces:
      span: ['attributes["http.request.method"] == nil']
  filter/keep-others:
    traces:
      span: ['attributes["http.request.method"] != nil']
  # It refuses spans above 500 MiB, which is limit_mib less spike_limit_mib. It first collects garbage, so that only
  # stored traces count.
  memory_limiter:
    check_interval: 1s
    limit_mib: 750
    spike_limit_mib: 250
    min_gc_interval_when_soft_limited: 0s
exporters:
  jaeger_storage_exporter:
    trace_storage: traces
service:
  extensions: [jaeger_storage, jaeger_query, healthcheckv2]
  pipelines:
    traces/http:
      receivers: [otlp]
      processors: [filter/keep-http, batch]
      exporters: [jaeger_storage_exporter]
    traces/others:
      receivers: [otlp]
      # After "batch", a refusal does not reach the sender, which would send its HTTP spans again.
      processors: [filter/keep-others, batch, memory_limiter]
      exporters: [jaeger_storage_exporter]
