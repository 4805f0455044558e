import { ValueType } from '@opentelemetry/api';
import { PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import { resourceFromAttributes } from '@opentelemetry/resources';
import {
  AggregationTemporality,
  type DataPoint,
  DataPointType,
  type MetricData,
  type ResourceMetrics,
} from '@opentelemetry/sdk-metrics';
import { hrTime } from '../traces/hr-time.ts';
import { INSTRUMENTS, type Instrument, type InstrumentName, type MetricSample } from './instruments.ts';

/** Converts samples to OpenTelemetry's data model. `beganMs` is the start time of the counters. */
export function resourceMetricsOf(samples: readonly MetricSample[], beganMs: number): ResourceMetrics {
  const scopeMetrics = [{ scope: { name: 'circlet' }, metrics: metricsOf(samples, beganMs) }];
  return { resource: resourceFromAttributes({}), scopeMetrics };
}

const serializer = new PrometheusSerializer(undefined, false, undefined, true, true);

export function prometheusText(metrics: ResourceMetrics): string {
  return serializer.serialize(metrics);
}

function metricsOf(samples: readonly MetricSample[], beganMs: number): MetricData[] {
  const byName = new Map<InstrumentName, MetricSample[]>();
  for (const sample of samples) {
    const series = byName.get(sample.name);
    if (series === undefined) byName.set(sample.name, [sample]);
    else series.push(sample);
  }
  const endMs = Date.now();
  return [...byName].map(([name, series]) => {
    const points = series.map(({ value, attributes = {} }) => ({
      startTime: hrTime(beganMs),
      endTime: hrTime(endMs),
      attributes,
      value,
    }));
    return metricOf(name, INSTRUMENTS[name], points);
  });
}

function metricOf(
  name: string,
  { kind, description, unit }: Instrument,
  points: readonly DataPoint<MetricSample['value']>[],
): MetricData {
  const common = {
    descriptor: { name, description, unit, valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
  };
  if (kind === 'histogram') {
    const dataPoints = points.flatMap(({ value, ...point }) =>
      typeof value === 'number'
        ? []
        : {
            ...point,
            value: {
              buckets: { boundaries: [...value.bounds], counts: [...value.counts] },
              sum: value.sum,
              count: value.count,
            },
          },
    );
    return { ...common, dataPointType: DataPointType.HISTOGRAM, dataPoints };
  }
  const dataPoints = points.flatMap(({ value, ...point }) =>
    typeof value === 'number' ? { ...point, value } : [],
  );
  return kind === 'gauge'
    ? { ...common, dataPointType: DataPointType.GAUGE, dataPoints }
    : { ...common, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints };
}
