import { expect, it } from 'vitest';
import { anyKinds, withoutTail } from '../../testing/messages.ts';
import { RELEASES } from '../../testing/releases.ts';
import { toHex } from '../codec/bytes.ts';
import { decodeFrame, type Frame, FrameBuilder } from './frame.ts';
import { type Message, wireLayout } from './message.ts';
import { sampleOf } from '../../testing/sample.ts';

// Two releases share a cluster during an upgrade. tools/scripts/record-release.ts records the frames
// that each release has added.

/** The fields that were released as messages, and where those releases send and expect them. */
const FIELDS = [
  ['liveKeys', 'after', 'heartbeatAck'],
  ['lastBackups', 'after', 'heartbeatAck'],
  ['runningJobs', 'after', 'heartbeatAck'],
  ['majorityLost', 'after', 'heartbeatAck'],
  ['hintedVnodes', 'after', 'heartbeatAck'],
  ['farServer', 'after', 'heartbeatAck'],
  ['siblingLeft', 'before', 'leadReply'],
  ['siblingLeft', 'before', 'mergeReply'],
  ['refillLeaves', 'before', 'refillRequest'],
  ['removalSupport', 'before', 'releaseResponse'],
] as const;

/** Names are not on the wire, so a field can get a better one. */
const withNewNames = (recorded: string) => recorded.replaceAll('patienceMs', 'leaseMs');

const decode = (hex: string) => decodeFrame(new Uint8Array(Buffer.from(hex, 'hex')));

function encode({ header, messages }: Frame): string {
  const builder = new FrameBuilder();
  builder.begin(header);
  for (const message of messages) builder.add(message);
  return toHex(builder.finish());
}

it.each(RELEASES)('every message and field of release $commit keeps its tag and layout', (previous) => {
  const layouts = FIELDS.reduce((all, [name, , kind]) => all.replace(`${kind}.${name}`, name), wireLayout());
  expect([...layouts.split('\n'), ...wireLayout().split('\n')]).toEqual(
    expect.arrayContaining(previous.layouts.map(withNewNames)),
  );
});

it.each(RELEASES)(
  'frames of release $commit decode to the same content and re-encode to the same bytes',
  (previous) => {
    const added = previous.layouts.map((layout) => layout.split(/[ .]/)[1]);
    expect(new Set(previous.frames.map(({ kind }) => kind))).toEqual(new Set(added));
    for (const { kind, hex, says } of previous.frames) {
      if (FIELDS.some(([name]) => name === kind)) continue;
      const frame = decode(hex);
      const decoded = JSON.stringify(frame, (_, value: unknown) =>
        value instanceof Uint8Array ? toHex(value) : value,
      );
      expect(JSON.parse(decoded), kind).toEqual(JSON.parse(withNewNames(says)));
      expect(encode(frame), kind).toBe(hex);
    }
  },
);

it.each(FIELDS)('a released %s %s a %s is its field, with the same bytes', async (name, side, kind) => {
  const message = withoutTail(await sampleOf<Message>(anyKinds[kind], 1));
  const recorded = RELEASES.flatMap(({ frames }) => frames).filter((frame) => frame.kind === name);
  expect(recorded).not.toEqual([]);
  for (const { hex, says } of recorded) {
    const { header, messages } = JSON.parse(says) as Frame;
    const head = encode({ header, messages: [] });
    const field = hex.slice(head.length);
    const body = encode({ header, messages: [message] }).slice(head.length);
    const released = side === 'before' ? head + field + body : head + body + field;
    const frame = decode(released);
    expect(frame.messages).toEqual([{ ...message, [name]: { ...messages[0], kind: undefined } }]);
    expect(encode(frame)).toBe(released);
  }
});
