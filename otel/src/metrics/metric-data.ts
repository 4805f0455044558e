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
import { INSTRUMENTS, type Instrument, type InstrumentName, type Reading } from './instruments.ts';

/** Readings in the terms of OpenTelemetry. Counters count from `beganMs`. */
export function resourceMetricsOf(readings: readonly Reading[], beganMs: number): ResourceMetrics {
  const scopeMetrics = [{ scope: { name: 'circlet' }, metrics: metricsOf(readings, beganMs) }];
  return { resource: resourceFromAttributes({}), scopeMetrics };
}

const serializer = new PrometheusSerializer(undefined, false, undefined, true, true);

export function prometheusText(metrics: ResourceMetrics): string {
  return serializer.serialize(metrics);
}

function metricsOf(readings: readonly Reading[], beganMs: number): MetricData[] {
  const byName = new Map<InstrumentName, Reading[]>();
  for (const reading of readings) {
    const of = byName.get(reading.name);
    if (of === undefined) byName.set(reading.name, [reading]);
    else of.push(reading);
  }
  const endMs = Date.now();
  return [...byName].map(([name, of]) => {
    const points = of.map(({ value, attributes = {} }) => ({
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
  points: readonly DataPoint<Reading['value']>[],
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
