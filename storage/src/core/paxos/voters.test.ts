import { must } from '@circlet/shared/assert.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { bitFlips, readOrRefusal } from '@circlet/shared/testing/corruption.ts';
import type { PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import {
  decodeTopology,
  encodeTopology,
  validateTopology,
  type Topology,
} from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { MemoryStore } from '../store/memory-store.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { TopologyPaxos } from './topology-paxos.ts';
import { Voters } from './voters.ts';
import {
  instanceOf,
  accept,
  ballot,
  BASE,
  documentOf,
  NAMES,
  next,
  Node,
  BASE_INSTANCE,
  prepare,
  promise,
  ringOf,
  sentMessages,
} from '../../../testing/paxos/node.ts';

describe('who may vote', () => {
  const requests = [prepare(ballot(1, 'a')), accept(ballot(1, 'a'), documentOf('a'))];

  function expectNoVote(node: Node, verdict: string): void {
    for (const request of requests) {
      expect(node.receive('a', request)).toEqual({ outbound: [], chosen: undefined, verdict });
    }
    expect(node.paxos.tick(10_000).outbound).toEqual([]);
    expect(node.store.writes).toBe(0);
  }

  it('a node that has lost the disk named in the topology neither votes nor proposes', () => {
    const node = new Node('c', BASE, 'f'.repeat(32));
    expectNoVote(node, 'abstained');
    expect(node.paxos.propose(next('c'), 0).refused).toBe('not_a_voter');
    // The node still learns what the others chose.
    expect(
      node.receive('a', { kind: 'epochChosen', instance: BASE_INSTANCE, document: documentOf('a') }).chosen,
    ).toBeDefined();
  });

  it('a node that is not a member neither votes nor proposes', () => {
    const node = new Node('d');
    expectNoVote(node, 'abstained');
    expect(node.paxos.propose(next('d'), 0).refused).toBe('not_a_voter');
  });

  it.each([
    ['joining', 'abstained', 'not_a_voter'],
    ['leaving', 'taken', undefined],
  ] as const)('a leaving member votes and a joining member does not (%s)', (state, verdict, refusal) => {
    const members = BASE.members.map((member) => (member.name === 'c' ? { ...member, state } : member));
    const base = { ...BASE, members };
    const node = new Node('c', base);
    const request: PaxosMessage = {
      kind: 'epochPrepare',
      instance: instanceOf(base),
      ballot: ballot(1, 'a'),
    };
    expect(node.receive('a', request).verdict).toBe(verdict);
    expect(node.paxos.propose({ ...next('c') }, 0).refused).toBe(refusal);
  });

  it('a node in an earlier epoch, or without a topology, does not vote', () => {
    const behind = new Node('c', topologyOf(NAMES, 1));
    const of = instanceOf(topologyOf(NAMES, 2));
    const document = encodeTopology(topologyOf(NAMES, 3));
    for (const request of requests.map((message) => ({ ...message, instance: of, document }))) {
      expect(behind.receive('a', request as PaxosMessage)).toMatchObject({ verdict: 'ahead', outbound: [] });
    }
    expect(behind.store.writes).toBe(0);
    const empty = new TopologyPaxos({ store: new MemoryStore(), self: 'c', random: () => 0 });
    expect(empty.receive('a', prepare(ballot(1, 'a')), 0)).toMatchObject({ verdict: 'ahead', outbound: [] });
    expect(empty.propose(next('c'), 0).refused).toBe('no_topology');
    expect(empty.tick(10_000).outbound).toEqual([]);
  });

  it('a node with a different topology for the same epoch does not vote', () => {
    expectNoVote(new Node('c', topologyOf(['a', 'b', 'c', 'x'])), 'other_topology');
  });

  it('a node does not vote while its disk is full', () => {
    const node = new Node('c');
    node.store.readOnly = true;
    expectNoVote(node, 'abstained');
    expect(node.paxos.propose(next('c'), 0).refused).toBe('read_only');
    node.store.readOnly = false;
    expect(node.receive('a', prepare(ballot(1, 'a'))).verdict).toBe('taken');
  });
});

describe('invalid successor documents', () => {
  const [first, ...others] = BASE.members;
  const WRONG: readonly (readonly [string, Topology, RegExp])[] = [
    ['of the same epoch', topologyOf(NAMES, 1), /does not follow/],
    ['of a later epoch', topologyOf(NAMES, 3), /does not follow/],
    ['of another cluster', { ...next('a'), cluster: 'other' }, /another cluster/],
    ['of another cluster generation', { ...next('a'), generation: 'incarnation-0002' }, /another cluster/],
    ['without members', { ...next('a'), members: [] }, /no members/],
    ['with members out of order', { ...next('a'), members: [...others, must(first, 'one')] }, /order/],
    ['with an owner that is not a member', { ...next('a'), owners: [[0, 1, 9]] }, /owner/],
    [
      'without voters',
      {
        ...next('a'),
        members: next('a').members.map((member) => ({ ...member, state: 'joining' as const })),
      },
      /without voters/,
    ],
  ];

  it.each(WRONG)('a document %s is rejected by an acceptor and changes nothing', (_, topology, reason) => {
    const node = new Node('c');
    const document = encodeTopology(topology);
    const held = { ballot: ballot(1, 'b'), document };
    node.paxos.propose(next('c'), 0);
    const { writes } = node.store;
    expect(() => node.receive('a', accept(ballot(2, 'a'), document))).toThrow(DecodeError);
    expect(() => node.receive('a', accept(ballot(2, 'a'), document))).toThrow(reason);
    expect(() => node.receive('b', promise(ballot(1, 'c'), held))).toThrow(reason);
    expect(() => node.receive('b', { kind: 'epochChosen', instance: BASE_INSTANCE, document })).toThrow(
      reason,
    );
    expect(node.store.writes).toBe(writes);
    expect(node.vote()).toEqual({ promised: ballot(1, 'c'), accepted: undefined });
    // The rejected promise was not counted.
    expect(sentMessages(node.receive('a', promise(ballot(1, 'c'))))[0]).toMatchObject({
      document: documentOf('c'),
    });
  });

  it.each(WRONG)('a document %s is not proposed', (_, topology, reason) => {
    const node = new Node('a');
    const { refused: refusal, outbound } = node.paxos.propose(topology, 0);
    expect(refusal).toMatchObject({ unsound: expect.stringMatching(reason) as string });
    expect(outbound).toEqual([]);
    expect(node.store.writes).toBe(0);
    expect(node.paxos.proposal).toBe('none');
  });

  it.each([
    ['an invalid node name', { name: 'A B' }],
    ['an overlong zone', { zone: 'z'.repeat(64) }],
    ['a weight that encoding would wrap to a valid one', { weight: 257 }],
  ])('a document with %s is not proposed', (_, change) => {
    const node = new Node('a');
    const members = next('a').members.map((member, i) => (i === 0 ? { ...member, ...change } : member));
    const { refused: refusal } = node.paxos.propose({ ...next('a'), members }, 0);
    expect(refusal).toHaveProperty('unsound');
  });

  it('a document with a flipped bit is either rejected or is another valid successor', () => {
    let [refusals, valid] = [0, 0];
    for (const document of bitFlips(documentOf('a'), 200)) {
      const node = new Node('c');
      const outcome = readOrRefusal(() => node.receive('a', accept(ballot(1, 'a'), document)));
      if (outcome instanceof DecodeError) {
        refusals++;
        expect(node.store.writes).toBe(0);
        continue;
      }
      // This document replaces the acceptor's own disk, so the acceptor abstains.
      if (new Voters(ringOf(BASE)).presumedDead(document).includes('c')) continue;
      valid++;
      const { document: stored } = must(node.vote().accepted, 'the document was accepted');
      expect(stored).toEqual(document);
      const topology = decodeTopology(stored);
      expect(topology.epoch).toBe(2);
      expect(topology.cluster).toEqual(BASE.cluster);
      expect(validateTopology(topology)).toBeUndefined();
    }
    expect(Math.min(refusals, valid)).toBeGreaterThan(100);
  });
});
