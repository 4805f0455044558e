import type { CollectionResult, MetricProducer } from '@opentelemetry/sdk-metrics';
import type { Reading } from './instruments.ts';
import { LEVELS, type Noticed } from '../log.ts';
import { ProcessReadings } from './process-metrics.ts';

/**
 * Where pods report what is worth measuring. Everything is counted where it happens, in plain numbers, and only read when somebody
 * looks: then it is put into the terms of OpenTelemetry, as a producer of metrics for any of its exporters.
 */
export class Telemetry implements MetricProducer {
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
  async collect(): Promise<CollectionResult> {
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
    const { resourceMetricsOf } = await metricData();
    return { resourceMetrics: resourceMetricsOf([...events, ...readings], this.beganMs), errors };
  }

  /** Prometheus text exposition. */
  async prometheus(): Promise<string> {
    const { resourceMetrics } = await this.collect();
    return (await metricData()).prometheusText(resourceMetrics);
  }
}

/** Loaded at the first scrape: OpenTelemetry's libraries would be the largest part of a pod's start. */
const metricData = () => import('./metric-data.ts');
