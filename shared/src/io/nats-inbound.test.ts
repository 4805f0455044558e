import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fromLatin1, latin1 } from '../codec/bytes.ts';
import { InboundSplitter } from './nats-inbound.ts';

const DIVERTED = 12;

/** Feeds the stream in chunks of these sizes, then the rest. */
function split(stream: string, sizes: readonly number[] = []) {
  const payloads: Uint8Array[] = [];
  const others: Uint8Array[] = [];
  const splitter = new InboundSplitter({
    receiverOf: (id) => (id === DIVERTED ? (payload) => payloads.push(payload) : undefined),
    other: (bytes) => others.push(bytes),
  });
  let at = 0;
  for (const size of [...sizes, stream.length]) splitter.push(fromLatin1(stream.slice(at, (at += size))));
  return {
    payloads: payloads.map((each) => latin1(each)),
    other: others.map((each) => latin1(each)).join(''),
  };
}

/** Payloads that look like the protocol itself. */
const anyPayload = fc
  .array(fc.constantFrom('\r\n', '\n', ' ', '\xff', 'PING\r\n', `MSG a ${DIVERTED} 1\r\n`), { maxLength: 5 })
  .map((pieces) => pieces.join(''));

const anyUnit: fc.Arbitrary<{ readonly text: string; readonly diverted?: string }> = fc.oneof(
  fc
    .constantFrom('PING\r\n', 'PONG\r\n', "-ERR 'MSG 1'\r\n", 'INFO {"ldm":true}\r\n')
    .map((text) => ({ text })),
  fc
    .tuple(fc.constantFrom(1, DIVERTED, 123), fc.constantFrom('', 'reply.7 '), anyPayload)
    .map(([id, reply, payload]) => ({
      text: `MSG a.b ${id} ${reply}${payload.length}\r\n${payload}\r\n`,
      ...(id === DIVERTED && { diverted: payload }),
    })),
  anyPayload.map((payload) => ({ text: `HMSG a.b ${DIVERTED} 0 ${payload.length}\r\n${payload}\r\n` })),
);

it('diverted payloads and the rest of a NATS stream arrive whole and in order, however it is cut into chunks', async () => {
  await fc.assert(
    fc.property(fc.array(anyUnit), fc.array(fc.nat(25), { size: 'medium' }), (units, sizes) => {
      const rest = units.filter(({ diverted }) => diverted === undefined);
      expect(split(units.map(({ text }) => text).join(''), sizes)).toEqual({
        payloads: units.flatMap(({ diverted }) => diverted ?? []),
        other: rest.map(({ text }) => text).join(''),
      });
    }),
    { numRuns: 500 },
  );
});

it.each([
  ['MSG a\r\n', 'malformed'],
  ['MSG a x 1\r\n', 'malformed'],
  ['MSG a 12 -1\r\n', 'malformed'],
  ['MSG a 12 \r\n', 'malformed'],
  ['MSG a 12 99999999999\r\n', 'announced a payload'],
  ['MSG a 12 1\r\nabc\r\n', 'another size'],
])('the NATS stream %j is refused', (stream, message) => {
  expect(() => split(stream)).toThrow(message);
});
