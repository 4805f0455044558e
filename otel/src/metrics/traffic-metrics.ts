import type { MetricSample } from './instruments.ts';

/** Returns the counters of messages and bytes sent, by purpose. */
export function trafficMetrics(
  sent: Readonly<Record<string, { readonly messages: number; readonly bytes: number }>>,
): readonly MetricSample[] {
  return Object.entries(sent).flatMap(([name, { messages, bytes }]) => {
    const attributes = { 'circlet.traffic': name };
    return [
      { name: 'circlet.traffic.messages', value: messages, attributes },
      { name: 'circlet.traffic.size', value: bytes, attributes },
    ];
  });
}
