import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../codec/bytes.ts';
import { sipKey } from '../hash/siphash.ts';
import {
  configDigest,
  foundTopology,
  type FoundingConfig,
  hasValidSeal,
  presence,
  rosterDigest,
  withSeal,
  UNSIGNED,
} from './founding.ts';
import { decodeTopology, encodeTopology, validateTopology } from './topology.ts';

const KEY = sipKey(new Uint8Array(16).fill(1));
const OTHER_KEY = sipKey(new Uint8Array(16).fill(2));
const disk = (n: number) => n.toString(16).padStart(32, '0');

const member = (name: string) => ({ name, zone: 'z', weight: 1 });
const CONFIG: FoundingConfig = {
  cluster: 'circlet',
  vnodes: 16,
  replicas: 3,
  members: ['a', 'b', 'c'].map(member),
};
const ROSTER = [disk(1), disk(2), disk(3)];

const [A, B, C] = [member('a'), member('b'), member('c')];
/** Each differs from CONFIG in one thing. */
const OTHERS: readonly (readonly [what: string, config: FoundingConfig])[] = [
  ['the cluster', { ...CONFIG, cluster: 'circle' }],
  ['the vnodes', { ...CONFIG, vnodes: 32 }],
  ['the replicas', { ...CONFIG, replicas: 2 }],
  ['a name', { ...CONFIG, members: [A, B, member('d')] }],
  ['a zone', { ...CONFIG, members: [A, { ...B, zone: 'y' }, C] }],
  ['a weight', { ...CONFIG, members: [A, { ...B, weight: 2 }, C] }],
  ['the member list (one fewer)', { ...CONFIG, members: [A, B] }],
  ['the member list (one more)', { ...CONFIG, members: [A, B, C, member('d')] }],
];

describe('configuration digests', () => {
  // @rule 12
  it.each(OTHERS)('the configuration digest changes with %s', (_, config) => {
    expect(configDigest(KEY, config)).not.toBe(configDigest(KEY, CONFIG));
  });

  it('the configuration digest is deterministic, keyed and 16 bytes long', () => {
    expect(configDigest(KEY, structuredClone(CONFIG))).toBe(configDigest(KEY, CONFIG));
    expect(configDigest(OTHER_KEY, CONFIG)).not.toBe(configDigest(KEY, CONFIG));
    expect(configDigest(KEY, CONFIG)).toHaveLength(16);
  });
});

describe('roster digests', () => {
  it('the roster digest changes with any disk, and with the order of the disks', () => {
    const digests = [
      ROSTER,
      [disk(9), disk(2), disk(3)],
      [disk(1), disk(9), disk(3)],
      [disk(1), disk(2), disk(9)],
      [disk(2), disk(1), disk(3)],
    ].map((roster) => rosterDigest(KEY, CONFIG, roster));
    expect(new Set(digests).size).toBe(digests.length);
  });

  it.each(OTHERS.slice(0, 6))('the roster digest changes with %s', (_, config) => {
    expect(rosterDigest(KEY, config, ROSTER)).not.toBe(rosterDigest(KEY, CONFIG, ROSTER));
  });

  it('the roster digest is keyed and differs from the unsigned mark', () => {
    const digest = rosterDigest(KEY, CONFIG, ROSTER);
    expect(rosterDigest(OTHER_KEY, CONFIG, ROSTER)).not.toBe(digest);
    expect(digest).toHaveLength(16);
    expect(digest).not.toBe(UNSIGNED);
    // A configuration alone and one with an empty roster have different digests.
    expect(rosterDigest(KEY, CONFIG, [])).not.toBe(configDigest(KEY, CONFIG));
  });
});

const ANNOUNCEMENT = {
  config: configDigest(KEY, CONFIG),
  name: 'a',
  disk: disk(1),
  roster: rosterDigest(KEY, CONFIG, ROSTER),
};

describe('presence seals', () => {
  it("a presence's seal is valid only under its cluster's key", () => {
    for (const announcement of [ANNOUNCEMENT, { ...ANNOUNCEMENT, roster: UNSIGNED }]) {
      expect(hasValidSeal(KEY, withSeal(KEY, announcement))).toBe(true);
      expect(hasValidSeal(OTHER_KEY, withSeal(KEY, announcement))).toBe(false);
    }
  });

  it.each([
    ['config', configDigest(KEY, { ...CONFIG, vnodes: 32 })],
    ['name', 'b'],
    ['disk', disk(2)],
    ['roster', UNSIGNED],
    ['seal', UNSIGNED],
  ])("a presence's seal is invalid after its %s is changed", (field, value) => {
    expect(hasValidSeal(KEY, { ...withSeal(KEY, ANNOUNCEMENT), [field]: value })).toBe(false);
  });

  it("a presence's seal is invalid after any bit is flipped", () => {
    const good = withSeal(KEY, ANNOUNCEMENT);
    const writer = new Writer();
    presence.write(writer, good);
    const bytes = writer.finish();
    let read = 0;
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const damaged = bytes.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte));
      try {
        const reader = new Reader(damaged);
        const announcement = presence.read(reader);
        reader.finish();
        read++;
        expect(hasValidSeal(KEY, announcement)).toBe(false);
      } catch (error) {
        expect(error).toMatchObject({ name: 'DecodeError' });
      }
    }
    expect(read).toBeGreaterThan(300);
    expect(presence.read(new Reader(bytes))).toEqual(good);
  });

  // The sealed fields are concatenated, and each pair below would give the same bytes without a separator.
  it.each([
    ['name and disk', { name: 'a', disk: `b${disk(1)}` }],
    ['disk and config', { disk: disk(1).slice(0, -1), config: `1${ANNOUNCEMENT.config}` }],
  ])("a presence's seal is invalid after the boundary between its %s is moved", (_, moved) => {
    const sealed = withSeal(KEY, { ...ANNOUNCEMENT, name: 'ab', disk: disk(1) });
    expect(hasValidSeal(KEY, { ...sealed, ...moved })).toBe(false);
  });
});

const configs = fc
  .record({
    vnodes: fc.constantFrom(1, 2, 16, 64),
    replicas: fc.integer({ min: 1, max: 7 }),
    members: fc.uniqueArray(
      fc.record({
        name: fc.stringMatching(/^[a-z][a-z0-9]{0,3}$/),
        zone: fc.constantFrom('x', 'y', 'z'),
        weight: fc.integer({ min: 1, max: 4 }),
      }),
      { selector: ({ name }) => name, minLength: 1, maxLength: 9 },
    ),
  })
  .map(
    ({ members, ...more }): FoundingConfig => ({
      cluster: 'circlet',
      ...more,
      members: members.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    }),
  );

describe('epoch 1', () => {
  it('epoch 1 is a valid topology with exactly the configured members, active and on their roster disks', async () => {
    await fc.assert(
      fc.property(configs, (config) => {
        const roster = config.members.map((_, i) => disk(i + 1));
        const topology = foundTopology(KEY, config, roster);
        expect(validateTopology(topology)).toBeUndefined();
        expect(topology).toMatchObject({ cluster: 'circlet', epoch: 1, replicas: config.replicas });
        expect(topology.owners).toHaveLength(config.vnodes);
        expect(topology.members).toEqual(
          config.members.map((founder, i) => ({ ...founder, disk: roster[i], state: 'active' })),
        );
        expect(decodeTopology(encodeTopology(topology))).toEqual(topology);
      }),
      { numRuns: 100 },
    );
  });

  it('epoch 1 is a deterministic function of the signed roster', () => {
    const first = encodeTopology(foundTopology(KEY, CONFIG, ROSTER));
    expect(encodeTopology(foundTopology(KEY, structuredClone(CONFIG), [...ROSTER]))).toEqual(first);
    expect(encodeTopology(foundTopology(KEY, CONFIG, [disk(1), disk(2), disk(4)]))).not.toEqual(first);
    // The placement does not depend on the disks.
    expect(foundTopology(KEY, CONFIG, [disk(7), disk(8), disk(9)]).owners).toEqual(
      foundTopology(KEY, CONFIG, ROSTER).owners,
    );
  });

  it('epoch 1 cannot be computed from a roster that lacks a disk', () => {
    expect(() => foundTopology(KEY, CONFIG, ROSTER.slice(1))).toThrow('names the disk of every member');
  });
});
