import { must } from '@circlet/shared/assert.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { bitFlips, truncations, readOrRefusal } from '@circlet/shared/testing/corruption.ts';
import {
  DOCUMENT_BYTES_MAX,
  type PaxosMessage,
  ROUND_MAX,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import { FRAME_BYTES_MAX, NODES_MAX, REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import { VNODES_MAX } from '@circlet/shared/ring/position.ts';
import {
  decodeTopology,
  encodeTopology,
  validateTopology,
  NO_NODE,
  type Topology,
} from '@circlet/shared/ring/topology.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ANY_OF_KIND, KINDS, decode, SAMPLES, encode } from '../../../testing/paxos/messages.ts';

describe('encoding of Paxos messages', () => {
  it.each(KINDS)('every %s message survives encoding and decoding', async (kind) => {
    const arbitrary: fc.Arbitrary<PaxosMessage> = ANY_OF_KIND[kind];
    await fc.assert(
      fc.property(arbitrary, (message) => {
        const bytes = encode(message);
        expect(decode(kind, bytes)).toEqual(message);
        expect(bytes.length).toBeLessThan(FRAME_BYTES_MAX);
      }),
    );
  });

  it.each(SAMPLES)('a truncated or overlong $kind message is rejected', (message) => {
    const bytes = encode(message);
    for (const malformed of [...truncations(bytes), Uint8Array.of(...bytes, 0)]) {
      expect(readOrRefusal(() => decode(message.kind, malformed))).toBeInstanceOf(DecodeError);
    }
  });

  // Encodings are canonical, so corrupt bytes never decode to the same message.
  it.each(SAMPLES)(
    'a $kind message with a flipped bit is rejected or decodes to a different message',
    (message) => {
      let [refused, others] = [0, 0];
      for (const flipped of bitFlips(encode(message))) {
        const other = readOrRefusal(() => decode(message.kind, flipped));
        if (other instanceof DecodeError) {
          refused++;
          continue;
        }
        others++;
        expect(other).not.toEqual(message);
        expect(encode(other)).toEqual(flipped);
      }
      expect(Math.min(refused, others)).toBeGreaterThan(10);
    },
  );

  it.each([0, ROUND_MAX + 1, Number.MAX_SAFE_INTEGER])('a ballot with round %i is rejected', (round) => {
    const [prepare] = SAMPLES;
    const { ballot, ...message } = must(prepare?.kind === 'epochPrepare' ? prepare : undefined, 'a prepare');
    const wrong = encode({ ...message, ballot: { ...ballot, round } });
    expect(() => decode('epochPrepare', wrong)).toThrow('round out of range');
  });

  it('an oversized document is neither encoded nor decoded', () => {
    const chosen = { kind: 'epochChosen' as const, instance: { epoch: 1, topology: '0'.repeat(16) } };
    expect(() => encode({ ...chosen, document: new Uint8Array(DOCUMENT_BYTES_MAX + 1) })).toThrow(RangeError);
    const largest = encode({ ...chosen, document: new Uint8Array(DOCUMENT_BYTES_MAX) });
    expect(decode('epochChosen', largest)).toMatchObject(chosen);
    const larger = new Uint8Array(largest.length + 1);
    larger.set(largest);
    // The lowest byte of the length, which follows the epoch and the digest.
    larger[17] = 0x81;
    expect(() => decode('epochChosen', larger)).toThrow('count larger than its data');
  });
});

describe('the largest topology', () => {
  const largest: Topology = {
    cluster: 'c'.repeat(32),
    generation: 'incarnation-0001',
    epoch: Number.MAX_SAFE_INTEGER,
    replicas: REPLICAS_MAX,
    members: Array.from({ length: NODES_MAX }, (_, i) => ({
      name: `${String(i).padStart(3, '0')}${'n'.repeat(60)}`,
      disk: 'f'.repeat(32),
      zone: 'z'.repeat(63),
      weight: 64,
      state: 'active' as const,
    })),
    owners: Array.from({ length: VNODES_MAX }, (_, vnode) =>
      Array.from({ length: REPLICAS_MAX }, (__, slot) => (vnode + slot) % NODES_MAX),
    ),
    reaping: undefined,
    reaped: {
      atMs: Number.MAX_SAFE_INTEGER,
      expiredMs: Number.MAX_SAFE_INTEGER,
      epochs: Array.from({ length: VNODES_MAX }, () => Number.MAX_SAFE_INTEGER - 1),
    },
    lost: new Array<number>(VNODES_MAX).fill(Number.MAX_SAFE_INTEGER),
    move: {
      phase: 'switching',
      since: Number.MAX_SAFE_INTEGER,
      transitionReplicas: Array.from({ length: VNODES_MAX }, (_, vnode) =>
        Array.from({ length: REPLICAS_MAX }, (__, slot) => (vnode + slot + REPLICAS_MAX) % NODES_MAX),
      ),
      later: Array.from({ length: VNODES_MAX }, () => Array.from({ length: REPLICAS_MAX }, () => NO_NODE)),
      weights: Array.from({ length: NODES_MAX }, () => 64),
    },
  };

  it('the largest topology fits in a message, with room for another field', () => {
    expect(validateTopology(largest)).toBeUndefined();
    const document = encodeTopology(largest);
    expect(decodeTopology(document)).toEqual(largest);
    expect(document.length).toBeGreaterThan(100_000);
    expect(document.length).toBeLessThan(DOCUMENT_BYTES_MAX - 16 * 1024);
    for (const sample of SAMPLES) {
      const message = { ...sample, document, accepted: { ballot: { round: 1, node: 'a' }, document } };
      expect(encode(message as PaxosMessage).length).toBeLessThan(FRAME_BYTES_MAX);
    }
  });
});
