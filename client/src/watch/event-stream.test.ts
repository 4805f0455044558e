import { expect, it } from 'vitest';
import { EventParser } from './event-stream.ts';

it('server-sent events are parsed alike wherever the chunks end, and one that is cut off is left out', () => {
  const text =
    'event: reset\r\nid:\r\nretry: 1\r\n: note\r\ndata: "é\u2028🏔"\r\n\r\nid: 7\ndata:{}\n\nid: 8\n';
  const bytes = Buffer.from(text);
  for (let at = 0; at <= bytes.length; at++) {
    const parser = new EventParser();
    expect([...parser.push(bytes.subarray(0, at)), ...parser.push(bytes.subarray(at))]).toEqual([
      { event: 'reset', id: '', data: '"é\u2028🏔"' },
      { id: '7', data: '{}' },
    ]);
  }
});
