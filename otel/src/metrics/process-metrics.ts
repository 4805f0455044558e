import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { MetricSample } from './instruments.ts';

/** The metrics that every process exports: CPU, memory, start time and event loop delay. */
export class ProcessMetrics {
  private readonly delay = monitorEventLoopDelay({ resolution: DELAY_RESOLUTION_MS });

  read(): readonly MetricSample[] {
    const { user, system } = process.cpuUsage();
    const { rss, heapTotal, heapUsed, external, arrayBuffers } = process.memoryUsage();
    const memory = { heap_total: heapTotal, heap_used: heapUsed, external, array_buffers: arrayBuffers };
    return [
      ...this.delays(),
      { name: 'process_cpu_seconds', value: (user + system) / 1e6 },
      { name: 'process_resident_memory_bytes', value: rss },
      { name: 'process_start_time_seconds', value: BEGAN_S },
      ...Object.entries(memory).map(([kind, value]) => ({
        name: 'nodejs_memory_bytes' as const,
        value,
        attributes: { kind },
      })),
    ];
  }

  /**
   * Returns the delays since the previous scrape, less the sampling interval, which even a punctual timer
   * shows.
   */
  private delays(): readonly MetricSample[] {
    const { delay } = this;
    const quantiles = { '0.5': delay.percentile(50), '0.99': delay.percentile(99), '1': delay.max };
    const samples = Object.entries(quantiles).map(([quantile, nanos]) => ({
      name: 'nodejs_eventloop_lag_seconds' as const,
      value: delay.count === 0 ? 0 : seconds(nanos),
      attributes: { quantile },
    }));
    delay.reset();
    // Enabled at the first scrape, because the monitor wakes the process fifty times a second.
    delay.enable();
    return samples;
  }
}

/** A stall can appear shorter than it was by up to this much. */
const DELAY_RESOLUTION_MS = 20;
const BEGAN_S = performance.timeOrigin / 1000;
const seconds = (nanos: number) => Math.max(0, nanos / 1e9 - DELAY_RESOLUTION_MS / 1e3);
