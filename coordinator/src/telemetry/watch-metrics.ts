import type { MetricSample } from '@circlet/otel/metrics/instruments.ts';
import type { ResetReason, WatchEvent } from '../core/watch/contract.ts';

export type WatchKind = 'stream' | 'wait';

/** Counts the open watches, and the events of their streams. */
export class WatchMetrics {
  readonly open: Record<WatchKind, number> = { stream: 0, wait: 0 };
  private changes = 0;
  private readonly resets: Record<ResetReason, number> = {
    start: 0,
    cursor: 0,
    topology: 0,
    disk: 0,
    reaped: 0,
  };

  recordEvent(event: WatchEvent): void {
    if (event.kind === 'change') this.changes++;
    else if (event.kind === 'reset') this.resets[event.reason]++;
  }

  samples(): readonly MetricSample[] {
    return [
      ...Object.entries(this.open).map(([kind, value]) => ({
        name: 'circlet.watch.active' as const,
        value,
        attributes: { 'circlet.watch.kind': kind },
      })),
      { name: 'circlet.watch.change.count', value: this.changes },
      ...Object.entries(this.resets).map(([reason, value]) => ({
        name: 'circlet.watch.reset.count' as const,
        value,
        attributes: { 'circlet.reset.reason': reason },
      })),
    ];
  }
}
