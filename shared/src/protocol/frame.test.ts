import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { must } from '../assert.ts';
import { DecodeError, Reader } from '../codec/bytes.ts';
import { bitFlips, truncations, readOrRefusal } from '../../testing/corruption.ts';
import { contentOf, withChecksum } from '../../testing/frames.ts';
import { NO_TOPOLOGY } from '../ring/topology.ts';
import { addressOf, decodeFrame, FrameBuilder, type FrameHeader, readHeader } from './frame.ts';
import { CHECKSUM_BYTES, CHECKSUM_TAG } from './frame-checksum.ts';
import { BODY_BYTES_MAX, CONTEXT_BYTES_MAX, FRAME_BYTES_MAX, FRAME_MESSAGES_MAX } from './limits.ts';
import { type Message, MESSAGE_SCHEMAS, type MessageKind, schemaByTag, schemaOf } from './message.ts';
import { anyHeader, anyKinds, anyMessage, withoutTail } from '../../testing/messages.ts';
import { PROTOCOL_VERSION } from './version.ts';
import { sampleOf } from '../../testing/sample.ts';

const HEADER: FrameHeader = {
  cluster: 'cluster!',
  role: 'storage',
  name: 'a',
  boot: 'AAAAAAAAAAA',
  toBoot: 'BBBBBBBBBBB',
  number: 7,
  epoch: 3,
  topology: NO_TOPOLOGY,
};

/** Without the checksum, so that a test can cut and extend it. */
function frameOf(header: FrameHeader, ...messages: readonly Message[]): Uint8Array {
  const builder = new FrameBuilder();
  builder.begin(header);
  for (const message of messages) must(builder.add(message) || undefined, 'the frame has room');
  return contentOf(builder.finish());
}

const HEAD = frameOf(HEADER);
const heartbeat = (id: number): Message => ({ kind: 'heartbeat', id, sentMs: 300 });
/** A tag, a length and an arbitrary body. */
const raw = (tag: number, body: readonly number[] | Uint8Array, length = body.length) =>
  Uint8Array.of(tag, length, length >>> 8, length >>> 16, length >>> 24, ...body);
const after = (...parts: readonly Uint8Array[]) => withChecksum(HEAD, ...parts);
const bodyOf = (message: Message) => frameOf(HEADER, message).subarray(HEAD.length + 5);
const kinds = Object.keys(anyKinds) as MessageKind[];
const samples = await Promise.all(
  kinds.map(async (kind) => withoutTail(await sampleOf<Message>(anyKinds[kind], 42))),
);

describe('frames', () => {
  it.each(kinds)('any %s message survives a frame', async (kind) => {
    await fc.assert(
      fc.property(anyHeader, anyKinds[kind], (header, message) => {
        const frame = decodeFrame(withChecksum(frameOf(header, message)));
        expect(frame).toEqual({ header, messages: [message] });
      }),
      { numRuns: 150 },
    );
  });

  it('a frame carries many messages of all kinds, in order', async () => {
    await fc.assert(
      fc.property(anyHeader, fc.array(anyMessage, { maxLength: 20 }), (header, messages) => {
        const bytes = frameOf(header, ...messages);
        const frame = decodeFrame(bytes);
        expect(frame).toEqual({ header, messages });
        expect(frameOf(frame.header, ...frame.messages)).toEqual(bytes);
      }),
      { numRuns: 300 },
    );
  });

  it("a frame may be empty, and its reply address names the sender's boot", () => {
    expect(decodeFrame(HEAD)).toEqual({ header: HEADER, messages: [] });
    expect(addressOf(HEADER)).toEqual({ role: 'storage', name: 'a', boot: 'AAAAAAAAAAA' });
  });

  it("a frame's header can be read even if its messages are malformed", () => {
    const bytes = after(raw(1, [255, 255, 255]));
    expect(readHeader(new Reader(bytes))).toEqual(HEADER);
    expect(() => decodeFrame(bytes)).toThrow(DecodeError);
  });

  it.each([0, 2, 99, 255])(
    'a frame whose version is the current one plus %i is read only if the versions match',
    (version) => {
      const bytes = HEAD.with(0, PROTOCOL_VERSION + version);
      if (version === 0) expect(decodeFrame(bytes)).toBeDefined();
      else expect(() => decodeFrame(bytes)).toThrow('unknown protocol version');
    },
  );
});

describe('truncated frames', () => {
  const bytes = frameOf(HEADER, ...samples);
  const ends = new Set(samples.map((_, i) => frameOf(HEADER, ...samples.slice(0, i)).length));

  it('a frame cut short is refused, unless it ends exactly after a message', () => {
    for (const prefix of truncations(bytes)) {
      const read = readOrRefusal(() => decodeFrame(prefix));
      if (ends.has(prefix.length)) {
        const { messages } = read as ReturnType<typeof decodeFrame>;
        expect(frameOf(HEADER, ...messages)).toEqual(prefix);
      } else {
        expect(read).toBeInstanceOf(DecodeError);
      }
    }
  });

  it('a truncated message of any kind is refused, even if its length field matches', () => {
    for (const message of samples) {
      const body = bodyOf(message);
      const { tag } = schemaOf(message.kind);
      for (const prefix of truncations(body)) {
        expect(readOrRefusal(() => decodeFrame(after(raw(tag, prefix))))).toBeInstanceOf(DecodeError);
      }
    }
  });
});

describe('frames with excess content', () => {
  it.each(samples.map((message) => [message.kind, message] as const))(
    'trailing bytes after a %s message are refused, inside or outside its length',
    (kind, message) => {
      const body = bodyOf(message);
      const { tag } = schemaOf(kind);
      expect(decodeFrame(after(raw(tag, body))).messages).toEqual([message]);
      for (const trailing of [[0], [1, 2, 3]]) {
        expect(() => decodeFrame(after(raw(tag, [...body, ...trailing])))).toThrow('trailing bytes');
        expect(() => decodeFrame(after(raw(tag, body), Uint8Array.from(trailing)))).toThrow(DecodeError);
      }
    },
  );

  const fieldTags = new Set(MESSAGE_SCHEMAS.flatMap(({ tail }) => tail.map(({ tag }) => tag)));
  const unknown = Array.from({ length: CHECKSUM_TAG }, (_, tag) => tag).filter(
    (tag) => schemaByTag(tag) === undefined && !fieldTags.has(tag),
  );

  it("a frame's messages with unknown tags are skipped and the others are read", async () => {
    expect(unknown.length).toBe(255 - kinds.length - fieldTags.size);
    for (const tag of unknown) {
      const bytes = after(
        raw(tag, [1, 2, 3]),
        raw(8, bodyOf(heartbeat(1))),
        raw(tag, []),
        raw(8, bodyOf(heartbeat(2))),
      );
      expect(decodeFrame(bytes).messages).toEqual([heartbeat(1), heartbeat(2)]);
    }
    await fc.assert(
      fc.property(fc.array(fc.tuple(anyMessage, fc.constantFrom(...unknown), fc.uint8Array())), (parts) => {
        const bytes = after(
          ...parts.flatMap(([message, tag, body]) => [
            raw(tag, body),
            frameOf(HEADER, message).subarray(HEAD.length),
          ]),
        );
        expect(decodeFrame(bytes).messages).toEqual(parts.map(([message]) => message));
      }),
      { numRuns: 100 },
    );
  });

  it('a message length beyond the end of the frame is refused, whether or not the tag is known', () => {
    for (const tag of [8, 250]) {
      for (const length of [3, 4, 1000, 0x7fffffff, 0x80000000, 0xffffffff]) {
        expect(() => decodeFrame(after(raw(tag, [1, 2], length)))).toThrow('truncated');
      }
    }
    for (const left of [1, 2, 3, 4]) {
      expect(() => decodeFrame(after(Uint8Array.of(...raw(8, []).subarray(0, left))))).toThrow(DecodeError);
    }
  });

  // Nothing may be allocated for a count until the data is known to be large enough.
  it('a count inside a message that exceeds its data is refused', () => {
    const huge = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f];
    for (const count of [huge, [0xff, 0xff, 0xff, 0x7f], [100]]) {
      expect(() => decodeFrame(after(raw(14, count)))).toThrow('count larger than its data');
      expect(() => decodeFrame(after(raw(16, count)))).toThrow('count larger than its data');
      expect(() => decodeFrame(after(raw(13, [1, ...count])))).toThrow('count larger than its data');
    }
  });
});

describe('tails', () => {
  const first = raw(8, bodyOf(heartbeat(1)));
  const capabilities = raw(192, [5]);
  const stating: Message = { kind: 'heartbeat', id: 1, sentMs: 300, capabilities: 5 };
  const read = (...parts: readonly Uint8Array[]) => decodeFrame(after(...parts)).messages;

  it('a reader skips the fields of a later release, and reads those that it knows', () => {
    expect(read(first, raw(250, [1, 2]), capabilities, raw(251, []), first)).toEqual([stating, heartbeat(1)]);
  });

  it('the tail of an unknown message does not pass to the message before it', () => {
    expect(read(first, raw(191, []), capabilities)).toEqual([heartbeat(1)]);
  });

  it('a field that goes ahead belongs only to the next message', () => {
    expect(read(raw(4, [1]), raw(115, [2]), raw(4, [2]), raw(4, [3]))).toEqual([
      { kind: 'mergeReply', id: 1 },
      { kind: 'mergeReply', id: 2, siblingLeft: { id: 2 } },
      { kind: 'mergeReply', id: 3 },
    ]);
  });

  it('a field that an earlier release has sent in another frame than its message is skipped', () => {
    expect(read(raw(90, [7]), raw(4, [1]), raw(115, [2]))).toEqual([{ kind: 'mergeReply', id: 1 }]);
  });

  it('a frame with a malformed field is refused', () => {
    expect(() => read(first, raw(192, []))).toThrow('truncated');
    expect(() => read(first, raw(192, [5, 0]))).toThrow('trailing bytes');
  });

  it('a frame takes a message only with its whole tail, whose fields count as messages', () => {
    const builder = new FrameBuilder();
    builder.begin(HEADER);
    builder.add(heartbeat(1));
    expect(builder.add(stating, builder.size + first.length + CHECKSUM_BYTES)).toBe(false);
    for (let i = 1; i < FRAME_MESSAGES_MAX / 2; i++) builder.add(stating);
    expect(builder.add(stating)).toBe(false);
    expect(decodeFrame(builder.finish()).messages).toHaveLength(FRAME_MESSAGES_MAX / 2);
  });
});

describe('frame size', () => {
  const merge = (bytes: number): Message => ({
    kind: 'merge',
    id: 1,
    deadlineMs: 1,
    key: Uint8Array.of(1),
    hintSlots: 0,
    singleAttempt: [],
    clearsSuspect: false,
    requires: [],
    state: new Uint8Array(bytes),
  });
  const room = FRAME_BYTES_MAX - CHECKSUM_BYTES - frameOf(HEADER, merge(100_000)).length + 100_000;

  it('the frame size limit is exact for both writing and reading', () => {
    const largest = withChecksum(frameOf(HEADER, merge(room)));
    expect(largest).toHaveLength(FRAME_BYTES_MAX);
    expect(decodeFrame(largest).messages).toHaveLength(1);
    const builder = new FrameBuilder();
    builder.begin(HEADER);
    expect(() => builder.add(merge(room + 1))).toThrow('a merge message larger than a frame');
    expect(builder.isEmpty).toBe(true);
    const larger = new Uint8Array(FRAME_BYTES_MAX + 1);
    larger.set(largest);
    expect(() => decodeFrame(larger)).toThrow('frame too large');
  });

  it('a frame builder rejects a message that has no room and keeps the others', () => {
    const builder = new FrameBuilder();
    builder.begin(HEADER);
    expect(builder.add(heartbeat(1))).toBe(true);
    expect(builder.add(merge(room))).toBe(false);
    expect(builder.add(heartbeat(2))).toBe(true);
    expect(decodeFrame(builder.finish()).messages).toEqual([heartbeat(1), heartbeat(2)]);
  });

  it('a frame has room for a put with the largest value, context and key', async () => {
    const lead = await sampleOf(anyKinds.lead, 1);
    const writes = Array.from({ length: Math.floor(CONTEXT_BYTES_MAX / 17) }, (_, i) => ({
      writeId: String(i).padStart(16, '#'),
      singleAttempt: false,
    }));
    const largest = {
      ...lead,
      key: new Uint8Array(1 + 128 + 1024),
      context: { history: { actors: [], ranges: [] }, writes },
      body: new Uint8Array(BODY_BYTES_MAX),
    };
    const bytes = frameOf({ ...HEADER, name: 'x'.repeat(63), number: Number.MAX_SAFE_INTEGER }, largest);
    expect(decodeFrame(bytes).messages).toEqual([largest]);
    const more = { ...largest, body: new Uint8Array(BODY_BYTES_MAX + 1) };
    expect(() => frameOf(HEADER, more)).toThrow(RangeError);
  });

  it('a frame is written with at most 4095 messages and its checksum, and read with at most 4096', () => {
    const builder = new FrameBuilder();
    builder.begin(HEADER);
    for (let i = 1; i < FRAME_MESSAGES_MAX; i++) expect(builder.add(heartbeat(i))).toBe(true);
    expect(builder.add(heartbeat(0))).toBe(false);
    const [full, more] = [contentOf(builder.finish()), raw(8, bodyOf(heartbeat(0)))];
    expect(decodeFrame(withChecksum(full, more)).messages).toHaveLength(FRAME_MESSAGES_MAX);
    expect(() => decodeFrame(withChecksum(full, more, more))).toThrow('too many messages');
  });

  it('a frame builder starts empty for each frame', () => {
    const builder = new FrameBuilder();
    for (let number = 0; number < 3; number++) {
      builder.begin({ ...HEADER, number });
      expect(builder.isEmpty).toBe(true);
      builder.add(heartbeat(number));
      expect(decodeFrame(builder.finish())).toEqual({
        header: { ...HEADER, number },
        messages: [heartbeat(number)],
      });
    }
  });
});

describe('frame headers', () => {
  it.each([
    ['a role', { role: 'observer' }],
    ['a name', { name: 'a.b' }],
    ['a name', { name: '*' }],
    ['a name', { name: '' }],
    ['a name', { name: 'x'.repeat(64) }],
    ['a boot', { boot: 'short' }],
    ['a boot', { boot: 'a.b.c.d.e.f' }],
    ['a boot', { toBoot: '>>>>>>>>>>>' }],
    ['a mark', { cluster: 'cluster' }],
  ])('a header with %s that is invalid cannot be written and read back: %j', (_, wrong) => {
    const write = () => frameOf({ ...HEADER, ...wrong } as FrameHeader);
    const read = () => decodeFrame(write());
    expect(read).toThrow(/bytes where|bytes instead of|text outside|unknown word|characters where/);
  });

  it('a header with a flipped bit is refused or decodes to a different header', () => {
    for (const bytes of bitFlips(HEAD)) {
      const read = readOrRefusal(() => decodeFrame(bytes));
      expect(read instanceof DecodeError ? undefined : read.header).not.toEqual(HEADER);
    }
  });
});

describe('arbitrary bytes', () => {
  /** A frame with some bytes changed, removed or inserted. */
  const damaged = fc
    .tuple(
      fc.array(anyMessage, { maxLength: 4 }),
      fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 })), { maxLength: 4 }),
    )
    .map(([messages, changes]) => {
      let bytes = frameOf(HEADER, ...messages);
      for (const [at, byte] of changes) {
        const i = at % bytes.length;
        if (byte % 4 === 0)
          bytes = Uint8Array.of(...bytes.subarray(0, i), ...bytes.subarray(i + 1 + (byte >> 4)));
        else if (byte % 4 === 1) bytes = Uint8Array.of(...bytes.subarray(0, i), byte, ...bytes.subarray(i));
        else bytes = bytes.with(i, byte);
        if (bytes.length === 0) break;
      }
      return bytes;
    });
  const behindATag = fc
    .tuple(fc.constantFrom(...kinds), fc.uint8Array({ maxLength: 120 }), fc.boolean())
    .map(([kind, body, isWhole]) =>
      contentOf(after(raw(schemaOf(kind).tag, body, isWhole ? body.length : body.length * 7))),
    );
  const inputs = fc.oneof(fc.uint8Array({ maxLength: 200 }), damaged, behindATag);

  it('arbitrary bytes either throw a DecodeError or decode to a frame that re-encodes consistently', async () => {
    const seen = { read: 0, refused: 0 };
    await fc.assert(
      fc.property(inputs, (bytes) => {
        const read = readOrRefusal(() => decodeFrame(bytes));
        if (read instanceof DecodeError) {
          seen.refused++;
          return;
        }
        seen.read++;
        const again = frameOf(read.header, ...read.messages);
        // Each frame has one encoding, so the lengths differ only if a message had an unknown tag.
        // Only the fields of a tail may come in any order.
        const isOrdered = read.messages.every(({ kind }) => schemaOf(kind).tail.length === 0);
        const normal = (frame: Uint8Array) => (isOrdered ? frame : frame.toSorted());
        if (again.length === bytes.length) expect(normal(again)).toEqual(normal(bytes));
        expect(decodeFrame(again)).toEqual(read);
      }),
      { numRuns: 20_000 },
    );
    expect(seen.read).toBeGreaterThan(1000);
    expect(seen.refused).toBeGreaterThan(10_000);
  });
});
