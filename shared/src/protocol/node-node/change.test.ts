import { describe, expect, it } from 'vitest';
import { DecodeError, Reader, Writer } from '../../codec/bytes.ts';
import { bitFlips, truncations, readOrRefusal } from '../../../testing/corruption.ts';
import type { Infer, Schema } from '../../codec/schema.ts';
import { candidate, filling, moved } from './change.ts';
import {
  CHANGED_MAX,
  type ChangeRequestMessage,
  changeRequest,
  type ChangeResponse,
  changeResponse,
} from '../operator-node/change-request.ts';
import { DOCUMENT_BYTES_MAX } from './paxos.ts';
import { FrameBuilder } from '../frame.ts';

function written<S extends Schema<unknown>>(schema: S, value: Infer<S>): Uint8Array {
  const writer = new Writer();
  schema.write(writer, value);
  return writer.finish();
}

function read<T>(schema: Schema<T>, bytes: Uint8Array): T {
  const reader = new Reader(bytes);
  const value = schema.read(reader);
  reader.finish();
  return value;
}

/** Returns the value after a round trip through the schema. */
const through = <T>(schema: Schema<T>, value: T): T => read(schema, written(schema, value as never));

const CANDIDATE = { disk: 'd'.repeat(32), zone: 'zone-1', weight: 1 };
const REQUEST: ChangeRequestMessage = {
  id: 1,
  verb: 'join',
  names: ['n'],
  weight: 0,
  commits: '\xff'.repeat(16),
};
const RESPONSE: ChangeResponse = {
  id: 1,
  status: 'planned',
  digest: '\x00'.repeat(16),
  document: Uint8Array.of(1, 2, 3),
  reason: 'n is a member already',
};
const FILLING = { left: 300, total: 2 ** 40, bytes: Number.MAX_SAFE_INTEGER };

const MESSAGES: readonly (readonly [string, Schema<unknown>, unknown])[] = [
  ['candidate', candidate, CANDIDATE],
  ['changeRequest', changeRequest, REQUEST],
  ['changeRequest without a digest', changeRequest, { ...REQUEST, commits: undefined }],
  ['changeResponse', changeResponse, RESPONSE],
  ['moved', moved, { isDone: true }],
  ['filling', filling, FILLING],
];

describe.each(MESSAGES)('the %s message', (_, schema, value) => {
  it('a change message survives encoding, and is refused when cut short or followed by extra bytes', () => {
    const bytes = written(schema, value as never);
    expect(read(schema, bytes)).toEqual(value);
    for (const wrong of [...truncations(bytes), Uint8Array.of(...bytes, 0)])
      expect(readOrRefusal(() => read(schema, wrong))).toBeInstanceOf(DecodeError);
  });

  it('a change message with a flipped bit is refused or decodes to another message with exactly that encoding', () => {
    for (const flipped of bitFlips(written(schema, value as never))) {
      const other = readOrRefusal(() => read(schema, flipped));
      if (other instanceof DecodeError) continue;
      expect(other).not.toEqual(value);
      expect(written(schema, other as never)).toEqual(flipped);
    }
  });
});

describe('changeRequest', () => {
  const names = (count: number) => Array.from({ length: count }, (_, i) => `n${i}`);

  it.each(['join', 'leave', 'replace', 'weight', 'cancel'] as const)(
    'a changeRequest can carry the verb %s',
    (verb) => {
      expect(through(changeRequest, { ...REQUEST, verb })).toEqual({ ...REQUEST, verb });
    },
  );

  it('a changeRequest with too many names can be neither written nor read', () => {
    const most = { ...REQUEST, names: names(CHANGED_MAX) };
    expect(through(changeRequest, most)).toEqual(most);
    expect(() => written(changeRequest, { ...REQUEST, names: names(CHANGED_MAX + 1) })).toThrow(RangeError);
    const bytes = written(changeRequest, most);
    // The count follows the id and the verb.
    expect(bytes[2]).toBe(CHANGED_MAX);
    expect(() => read(changeRequest, bytes.with(2, CHANGED_MAX + 1))).toThrow('count larger than its data');
  });

  it.each(['', 'N', 'a.b', '-a', 'x'.repeat(64), 'é'])(
    'a changeRequest with the node name %j is refused',
    (name) => {
      expect(() => through(changeRequest, { ...REQUEST, names: [name] })).toThrow(
        /text outside|characters where/,
      );
    },
  );

  it('a changeRequest with an unknown verb or a malformed digest is refused', () => {
    const bytes = written(changeRequest, REQUEST);
    expect(() => read(changeRequest, bytes.with(1, 5))).toThrow('unknown word');
    expect(() => written(changeRequest, { ...REQUEST, commits: 'short' })).toThrow(RangeError);
  });
});

describe('changeResponse', () => {
  it.each(['planned', 'proposed', 'chosen', 'refused'] as const)(
    'a changeResponse can carry the status %s',
    (status) => {
      expect(through(changeResponse, { ...RESPONSE, status })).toEqual({ ...RESPONSE, status });
    },
  );

  it('a changeResponse with the largest topology fits a frame, and a larger one is refused', () => {
    const largest: ChangeResponse = {
      ...RESPONSE,
      document: new Uint8Array(DOCUMENT_BYTES_MAX),
      reason: 'x'.repeat(200),
    };
    expect(through(changeResponse, largest)).toEqual(largest);
    const builder = new FrameBuilder();
    builder.begin({
      cluster: 'cluster!',
      role: 'storage',
      name: 'x'.repeat(63),
      boot: 'AAAAAAAAAAA',
      toBoot: 'BBBBBBBBBBB',
      number: 7,
      epoch: 3,
      topology: '0'.repeat(16),
    });
    expect(builder.add({ kind: 'changeResponse', ...largest })).toBe(true);
    const larger = { ...largest, document: new Uint8Array(DOCUMENT_BYTES_MAX + 1) };
    expect(() => written(changeResponse, larger)).toThrow(RangeError);
    const bytes = written(changeResponse, largest);
    // The lowest byte of the length, which follows the id, the status and the digest.
    expect(() => read(changeResponse, bytes.with(18, 0x81))).toThrow('count larger than its data');
  });

  it.each(['a\nb', 'a\tb', 'caf\u00e9', '\x7f', '\x00', '\x1b[2J'])(
    'a changeResponse refuses a reason that is not printable ASCII: %j',
    (reason) => {
      expect(() => through(changeResponse, { ...RESPONSE, reason })).toThrow('text outside its alphabet');
    },
  );

  it("a changeResponse's reason has 0 to 200 characters", () => {
    for (const reason of ['', ' ', '~', 'x'.repeat(200)])
      expect(through(changeResponse, { ...RESPONSE, reason }).reason).toBe(reason);
    expect(() => written(changeResponse, { ...RESPONSE, reason: 'x'.repeat(201) })).toThrow(RangeError);
  });
});

describe('candidate', () => {
  it.each([
    ['disk', 'd'.repeat(31)],
    ['disk', 'D'.repeat(32)],
    ['disk', 'd'.repeat(33)],
    ['zone', ''],
    ['zone', 'z one'],
    ['zone', 'z'.repeat(64)],
  ])('a candidate whose %s is %j is refused', (field, value) => {
    expect(() => through(candidate, { ...CANDIDATE, [field]: value })).toThrow(
      /text outside|characters where/,
    );
  });
});

describe('moved', () => {
  it('a moved message accepts only a boolean', () => {
    expect([0, 1].map((byte) => read(moved, Uint8Array.of(byte)).isDone)).toEqual([false, true]);
    for (const byte of [2, 255]) expect(() => read(moved, Uint8Array.of(byte))).toThrow(DecodeError);
  });
});
