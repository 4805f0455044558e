import type { MetricSample } from './instruments.ts';

/** A server that hangs keeps its connections open, so a stalled bus counts as disconnected. */
export function busMetric(isConnected: boolean, fault: string | undefined): MetricSample {
  return { name: 'circlet.bus.connected', value: isConnected && fault !== 'stalled' ? 1 : 0 };
}
