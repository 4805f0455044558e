import { ValueType } from '@opentelemetry/api';
import { PrometheusSerializer } from '@opentelemetry/exporter-prometheus';
import { resourceFromAttributes } from '@opentelemetry/resources';
import {
  AggregationTemporality,
  type CollectionResult,
  type DataPoint,
  DataPointType,
  type MetricData,
  type MetricProducer,
} from '@opentelemetry/sdk-metrics';
import { hrTime } from './hr-time.ts';
import { INSTRUMENTS, type Instrument, type InstrumentName, type Reading } from './instruments.ts';
import { LEVELS, type Noticed } from './log.ts';
import { ProcessReadings } from './process-readings.ts';

/**
 * Where pods report what is worth measuring. Everything is counted where it happens, in plain numbers, and only read when somebody
 * looks: then it is put into the terms of OpenTelemetry, as a producer of metrics for any of its exporters.
 */
export class Telemetry implements MetricProducer {
  private readonly serializer = new PrometheusSerializer(undefined, false, undefined, true, true);
  /** By level and name. Names are ours, so there are as many series as in the code, and a few more. */
  private readonly events = new Map<
    string,
    { count: number; readonly event: string; readonly level: string }
  >();
  private readonly readers: (() => readonly Reading[])[] = [];
  private readonly beganMs = Date.now();
  private alarmedMs = 0;

  constructor() {
    const process = new ProcessReadings();
    this.observe(() => process.read());
  }

  count({ event, level }: Pick<Noticed, 'event' | 'level'>): void {
    if (level === 'alarm') this.alarmedMs = Date.now();
    const known = this.events.get(`${level} ${event}`);
    if (known === undefined) this.events.set(`${level} ${event}`, { count: 1, event, level: LEVELS[level] });
    else known.count++;
  }

  /** `read` is called for each scrape, in the thread of the pod: it looks at what is known, and searches nothing. */
  observe(read: () => readonly Reading[]): void {
    this.readers.push(read);
  }

  /** What cannot be read is missing, and counted the next time. */
  collect(): Promise<CollectionResult> {
    const errors: unknown[] = [];
    const events = [...this.events.values()].map(
      ({ count, event, level }): Reading => ({
        name: 'circlet.events',
        value: count,
        attributes: { event, level },
      }),
    );
    events.push({ name: 'circlet.alarm.time', value: this.alarmedMs / 1000 });
    const readings = this.readers.flatMap((read) => {
      try {
        return read();
      } catch (error) {
        errors.push(error);
        this.count({ event: 'gauges_unreadable', level: 'warn' });
        return [];
      }
    });
    const scopeMetrics = [{ scope: { name: 'circlet' }, metrics: this.metricsOf([...events, ...readings]) }];
    return Promise.resolve({
      resourceMetrics: { resource: resourceFromAttributes({}), scopeMetrics },
      errors,
    });
  }

  /** Prometheus text exposition. */
  async prometheus(): Promise<string> {
    const { resourceMetrics } = await this.collect();
    return this.serializer.serialize(resourceMetrics);
  }

  private metricsOf(readings: readonly Reading[]): MetricData[] {
    const byName = new Map<InstrumentName, Reading[]>();
    for (const reading of readings) {
      const of = byName.get(reading.name);
      if (of === undefined) byName.set(reading.name, [reading]);
      else of.push(reading);
    }
    const endMs = Date.now();
    return [...byName].map(([name, of]) => {
      const points = of.map(({ value, attributes = {} }) => ({
        startTime: hrTime(this.beganMs),
        endTime: hrTime(endMs),
        attributes,
        value,
      }));
      return metricOf(name, INSTRUMENTS[name], points);
    });
  }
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
