import type { Reading } from './instruments.ts';

/** Of what a pod has sent, by what for. */
export function trafficReadings(
  sent: Readonly<Record<string, { readonly messages: number; readonly bytes: number }>>,
): readonly Reading[] {
  return Object.entries(sent).flatMap(([name, { messages, bytes }]) => {
    const attributes = { 'circlet.traffic': name };
    return [
      { name: 'circlet.traffic.messages', value: messages, attributes },
      { name: 'circlet.traffic.size', value: bytes, attributes },
    ];
  });
}
