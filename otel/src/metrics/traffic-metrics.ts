import type { MetricSample } from './instruments.ts';

interface Traffic {
  readonly sent: Readonly<Record<string, { readonly messages: number; readonly bytes: number }>>;
  readonly crossZoneBytes: number;
}

/** Returns the counters of messages and bytes sent, by purpose, and of the bytes between zones. */
export function trafficMetrics({ sent, crossZoneBytes }: Traffic): readonly MetricSample[] {
  const byPurpose = Object.entries(sent).flatMap(([name, { messages, bytes }]): MetricSample[] => {
    const attributes = { 'circlet.traffic': name };
    return [
      { name: 'circlet.traffic.messages', value: messages, attributes },
      { name: 'circlet.traffic.size', value: bytes, attributes },
    ];
  });
  return [...byPurpose, { name: 'circlet.traffic.cross_zone.size', value: crossZoneBytes }];
}
