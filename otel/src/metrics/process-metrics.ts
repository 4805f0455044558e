import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Reading } from './instruments.ts';

/** What every process has. */
export class ProcessReadings {
  private readonly delay = monitorEventLoopDelay({ resolution: DELAY_RESOLUTION_MS });

  read(): readonly Reading[] {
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

  /** Since the last look. A timer that comes when it should is as late as its resolution, which is taken off. */
  private delays(): readonly Reading[] {
    const { delay } = this;
    const quantiles = { '0.5': delay.percentile(50), '0.99': delay.percentile(99), '1': delay.max };
    const readings = Object.entries(quantiles).map(([quantile, nanos]) => ({
      name: 'nodejs_eventloop_lag_seconds' as const,
      value: delay.count === 0 ? 0 : seconds(nanos),
      attributes: { quantile: quantile },
    }));
    delay.reset();
    // From the first look on: it wakes the process fifty times a second, which is for nothing where nobody reads metrics.
    delay.enable();
    return readings;
  }
}

/** A stall can look shorter than it was by so much. */
const DELAY_RESOLUTION_MS = 20;
const BEGAN_S = performance.timeOrigin / 1000;
const seconds = (nanos: number) => Math.max(0, nanos / 1e9 - DELAY_RESOLUTION_MS / 1e3);
