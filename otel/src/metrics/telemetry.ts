import type { CollectionResult, MetricProducer } from '@opentelemetry/sdk-metrics';
import type { MetricSample } from './instruments.ts';
import { LEVELS, type LogEntry } from '../log.ts';
import { ProcessMetrics } from './process-metrics.ts';

/**
 * Collects a pod's metrics. Components count in plain numbers, which are only read and converted to
 * OpenTelemetry's data model on a scrape. As a `MetricProducer`, the class works with any OpenTelemetry
 * exporter.
 */
export class Telemetry implements MetricProducer {
  /**
   * Log event counts, by level and name. The names come from the code, so the number of series is bounded.
   */
  private readonly events = new Map<
    string,
    { count: number; readonly event: string; readonly level: string }
  >();
  private readonly readers: (() => readonly MetricSample[])[] = [];
  private readonly beganMs = Date.now();
  private readonly common: Readonly<Record<string, string>>;
  private alarmedMs = 0;
  private lasting: ReadonlyMap<string, boolean> = new Map();

  /** `pod` is the name of the process, which every series gets as the attribute `circlet.pod`. */
  constructor(pod?: string) {
    this.common = pod === undefined ? {} : { 'circlet.pod': pod };
    const process = new ProcessMetrics();
    this.observe(() => process.read());
  }

  count({ event, level }: Pick<LogEntry, 'event' | 'level'>): void {
    if (level === 'alarm' && !this.lasting.has(event)) this.alarmedMs = Date.now();
    const known = this.events.get(`${level} ${event}`);
    if (known === undefined) this.events.set(`${level} ${event}`, { count: 1, event, level: LEVELS[level] });
    else known.count++;
  }

  /** Follows the alarms that end when their cause does. `states` says by name whether each is raised. */
  observeAlarms(states: ReadonlyMap<string, boolean>): void {
    this.lasting = states;
  }

  /**
   * Registers a source of samples. `read` runs on the pod's main thread at every scrape, so it must only
   * return values already at hand.
   */
  observe(read: () => readonly MetricSample[]): void {
    this.readers.push(read);
  }

  /**
   * Collects all samples. A source that throws is left out, and the next scrape counts it as
   * `gauges_unreadable`.
   */
  async collect(): Promise<CollectionResult> {
    const errors: unknown[] = [];
    const events = [...this.events.values()].map(
      ({ count, event, level }): MetricSample => ({
        name: 'circlet.events',
        value: count,
        attributes: { event, level },
      }),
    );
    const alarmedMs = [...this.lasting.values()].includes(true) ? Date.now() : this.alarmedMs;
    events.push({ name: 'circlet.alarm.time', value: alarmedMs / 1000 });
    for (const [event, isRaised] of this.lasting)
      events.push({ name: 'circlet.alarm.active', value: Number(isRaised), attributes: { event } });
    const samples = this.readers.flatMap((read) => {
      try {
        return read();
      } catch (error) {
        errors.push(error);
        this.count({ event: 'gauges_unreadable', level: 'warn' });
        return [];
      }
    });
    const named = [...events, ...samples].map((sample) => ({
      ...sample,
      attributes: { ...sample.attributes, ...this.common },
    }));
    const { resourceMetricsOf } = await metricData();
    return { resourceMetrics: resourceMetricsOf(named, this.beganMs), errors };
  }

  /** Returns the metrics in the Prometheus text format. */
  async prometheus(): Promise<string> {
    const { resourceMetrics } = await this.collect();
    return (await metricData()).prometheusText(resourceMetrics);
  }
}

/** Loaded at the first scrape, because OpenTelemetry's libraries would dominate a pod's startup time. */
const metricData = () => import('./metric-data.ts');
