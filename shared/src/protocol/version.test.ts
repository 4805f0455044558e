import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { identityOf } from '../adapters/identity.ts';
import { contextSchema } from '../causality/context.ts';
import type { KeyState } from '../causality/key-state.ts';
import { digestOf, encodeState } from '../causality/state-codec.ts';
import type { Infer, Schema } from '../codec/schema.ts';
import { latin1, toHex, Writer } from '../codec/bytes.ts';
import { sipKey } from '../hash/siphash.ts';
import { configDigest, presence, rosterDigest, rosterSchema, withSeal } from '../ring/founding.ts';
import { encodeTopology, NO_NODE, Ring, type Topology, topologyLayout } from '../ring/topology.ts';
import { FrameBuilder, frameLayout } from './frame.ts';
import { wireLayout } from './message.ts';
import { listenSubjects, subjectOf } from './subjects.ts';
import { PROTOCOL_VERSION } from './version.ts';

const VERSION_FILE = join(import.meta.dirname, 'version.ts');

const WHAT_TO_DO = `
What travels between pods has changed, and pods of two versions meet while a cluster is upgraded. So:

  1. Leave the messages that there are as they are, and add one with a new tag: older pods skip it.
  2. Say so in the history in shared/src/protocol/version.ts. Only where that cannot be done, raise PROTOCOL_VERSION:
     pods refuse every frame that begins with another number, so also say how a cluster gets over it.
  3. Put the hash that this test received into version.test.ts.

Never renumber a message or reuse a retired tag. If nothing should have changed, find out what did.
`;

const sha256 = (...parts: readonly (string | Uint8Array)[]) => {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part).update('\n');
  return hash.digest('hex');
};

function encoded<S extends Schema<unknown>>(schema: S, value: Infer<S>): string {
  const writer = new Writer();
  schema.write(writer, value);
  return toHex(writer.finish());
}

const KEY = sipKey(Uint8Array.from({ length: 16 }, (_, i) => i));
const [A, B] = ['a.AAAAAAAAAAA.1', 'storage-1.BBBBBBBBBBB.zz'];
const [X, Y, Z] = ['x'.repeat(16), '\u0000\u00ff'.repeat(8), 'z'.repeat(16)];

const STATE: KeyState = {
  siblings: [
    {
      writeId: Y,
      dots: [
        { actor: A, counter: 2 },
        { actor: B, counter: 2 ** 40 },
      ],
      deleted: false,
      writtenAtMs: 1_700_000_000_000,
      check: 0xdeadbeef,
      body: Uint8Array.of(1, 2, 3),
    },
    {
      writeId: Z,
      dots: [{ actor: A, counter: 9 }],
      deleted: true,
      writtenAtMs: 0,
      check: 0,
      body: new Uint8Array(0),
    },
  ],
  history: {
    actors: [A, B],
    ranges: [
      [1, 7, 9, 9],
      [2 ** 40, 2 ** 40 + 300],
    ],
  },
  supersededIds: ['c'.repeat(16), 'd'.repeat(16)],
};

const CONFIG = {
  cluster: 'circlet',
  vnodes: 4,
  replicas: 2,
  members: ['a', 'b', 'c'].map((name, i) => ({ name, zone: `zone-${i}`, weight: i + 1 })),
};
const DISKS = ['1', '2', '3'].map((digit) => digit.repeat(32));
const TOPOLOGY: Topology = {
  cluster: 'circlet',
  generation: 'incarnation-0001',
  epoch: 300,
  replicas: 2,
  members: CONFIG.members.map((member, i) => ({
    ...member,
    disk: DISKS[i] ?? '',
    state: (['joining', 'active', 'leaving'] as const)[i] ?? 'active',
  })),
  owners: [
    [0, 1],
    [1, 2],
    [2, 0],
    [0, 2],
  ],
  move: undefined,
  reaping: undefined,
  reaped: undefined,
  lost: [],
};
const MOVING: Topology = {
  ...TOPOLOGY,
  move: {
    phase: 'switching',
    since: 299,
    transitionReplicas: [
      [2, NO_NODE],
      [NO_NODE, NO_NODE],
      [NO_NODE, 1],
      [NO_NODE, NO_NODE],
    ],
    later: [],
    weights: [0, 2, 3],
  },
};

/** What the layouts only name: how it looks in bytes, and what is computed from it on both sides. */
function samples(): readonly string[] {
  const header = {
    cluster: identityOf('circlet', KEY, 'storage', 'a').clusterMark,
    role: 'storage' as const,
    name: 'a',
    boot: 'AAAAAAAAAAA',
    toBoot: 'BBBBBBBBBBB',
    number: 300,
    epoch: 3,
    topology: new Ring(TOPOLOGY, KEY).digest,
  };
  const builder = new FrameBuilder();
  builder.begin(header);
  builder.add({ kind: 'heartbeat', id: 1, sentMs: 300 });
  builder.add({ kind: 'refused', id: 2 ** 40, reason: 'internal', monoMs: 0 });
  const roster = rosterDigest(KEY, CONFIG, DISKS);
  const said = withSeal(KEY, { config: configDigest(KEY, CONFIG), name: 'a', disk: DISKS[0] ?? '', roster });
  const context = { history: STATE.history, writes: [{ writeId: X, singleAttempt: true }] };
  return [
    toHex(encodeState(STATE)),
    toHex(digestOf(KEY, STATE)),
    encoded(contextSchema, context),
    toHex(encodeTopology(TOPOLOGY)),
    toHex(encodeTopology(MOVING)),
    encoded(rosterSchema, DISKS),
    encoded(presence, said),
    toHex(builder.finish()),
    ...(['storage', 'coordinator'] as const).flatMap((role) => listenSubjects('circlet', role, 'a')),
    subjectOf('circlet', 'coordinator', { role: 'storage', name: '*' }),
  ];
}

describe('the wire protocol', () => {
  it('has the layouts that belong to its version', () => {
    const layouts = [
      String(PROTOCOL_VERSION),
      frameLayout,
      wireLayout(),
      contextSchema.layout,
      topologyLayout,
    ];
    expect(sha256(...layouts), WHAT_TO_DO).toBe(
      '2f9145c10773bd662f0df32d7a52485a988415a9a758e52bced6d2843cf8e8bc',
    );
  });

  it('has the bytes that belong to its version', () => {
    expect(sha256(String(PROTOCOL_VERSION), ...samples()), WHAT_TO_DO).toBe(
      'd8e4132fc0dbc73c2516949d1b26796e71f7fb7e756c0e2f1f15aa50df92caf9',
    );
  });

  it('has a line of history for every version there was', () => {
    const lines = readFileSync(VERSION_FILE, 'utf8').match(/^ \* (\d+) {2}\S.*$/gm) ?? [];
    expect(
      lines.map((line) => Number(/\d+/.exec(line)?.[0])),
      WHAT_TO_DO,
    ).toEqual(Array.from({ length: PROTOCOL_VERSION }, (_, i) => i + 1));
  });

  it('has its version in the first byte of every frame, which it fits', () => {
    expect(PROTOCOL_VERSION).toBeLessThan(256);
    expect(samples()[7]?.slice(0, 2)).toBe(PROTOCOL_VERSION.toString(16).padStart(2, '0'));
  });

  it('names every field, so that a change of meaning can be seen too', () => {
    for (const word of ['number:varint', 'toBoot:optional', 'topology:id16'])
      expect(frameLayout).toContain(word);
    for (const word of ['lead', 'owedSlots:u8', 'history_full', 'presence:{config:id16']) {
      expect(wireLayout()).toContain(word);
    }
  });
});

describe('message tags', () => {
  const tags = wireLayout()
    .split('\n')
    .map((line) => Number(/^\d+/.exec(line)?.[0]));

  it('are distinct, fit a byte, and none is 0', () => {
    expect(new Set(tags).size).toBe(tags.length);
    for (const tag of tags) expect(tag > 0 && tag < 256).toBe(true);
  });

  it('and names belong together for ever', () => {
    const names = wireLayout()
      .split('\n')
      .map((line) => line.split(' ').slice(0, 2).join(' '));
    // Append only. A retired one stays here as `16 -`, and is never given again.
    expect(names).toEqual([
      '1 lead',
      '2 led',
      '3 merge',
      '4 merged',
      '5 read',
      '6 found',
      '7 refused',
      '8 echo',
      '9 echoed',
      '10 swim',
      '11 hintOffer',
      '12 hintPull',
      '13 hintPage',
      '14 hintAck',
      '15 topologyAsk',
      '16 topologyTold',
      '17 foundingCall',
      '18 foundingAnswer',
      '19 treeRoots',
      '20 treeNodes',
      '21 treeRows',
      '22 rowsAsk',
      '23 rowsTold',
      '24 epochPrepare',
      '25 epochPromise',
      '26 epochAccept',
      '27 epochAccepted',
      '28 epochRefused',
      '29 epochChosen',
      '30 replace',
      '31 refillAsk',
      '32 refillTold',
      '33 candidate',
      '34 changeAsk',
      '35 changeTold',
      '36 moved',
      '37 hintRefused',
      '38 lossAsk',
      '39 lossTold',
      '40 backupAsk',
      '41 reapCall',
      '42 reapReady',
      '43 reapTold',
      '44 list',
      '45 listed',
      '46 traced',
      '47 volunteer',
      '48 sequencePassed',
      '49 reapBusy',
      '52 allowance',
      '53 oversize',
      '54 rerouted',
    ]);
  });
});

describe('the mark of a cluster', () => {
  it('is another for another id, and for another secret', () => {
    const marks = [
      identityOf('circlet', KEY, 'storage', 'a'),
      identityOf('circle', KEY, 'storage', 'a'),
      identityOf('circlet', sipKey(new Uint8Array(16)), 'storage', 'a'),
    ].map(({ clusterMark }) => clusterMark);
    expect(new Set(marks).size).toBe(3);
    for (const mark of marks) expect(mark).toHaveLength(8);
    expect(latin1(new Uint8Array(8))).not.toBe(marks[0]);
  });
});
