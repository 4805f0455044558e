import { must } from '@circlet/shared/assert.ts';
import {
  type Acceptance,
  type TopologyBallot,
  type PaxosMessage,
  ROUND_MAX,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import { withDisk } from '@circlet/shared/placement/change.ts';
import { decodeTopology, encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { topologyOf } from '../../../testing/ring.ts';
import {
  instanceOf,
  accept,
  accepted,
  ballot,
  ballotIn,
  BASE,
  documentOf,
  kinds,
  NAMES,
  next,
  Node,
  prepare,
  promise,
  refused,
  ringOf,
  sentMessages,
} from '../../../testing/paxos/node.ts';

describe('Paxos in a single-node cluster', () => {
  const alone = topologyOf(['a']);

  it('a single node chooses durably in the step that proposes, without any message', () => {
    const node = new Node('a', alone);
    const { refused: refusal, outbound, chosen } = node.paxos.propose(topologyOf(['a', 'b'], 2), 0);
    expect(refusal).toBeUndefined();
    expect(outbound).toEqual([]);
    expect(chosen).toEqual(topologyOf(['a', 'b'], 2));
    expect(node.vote(alone).accepted).toMatchObject({ ballot: ballot(1, 'a') });
    node.paxos.adopt(ringOf(must(chosen, 'a document was chosen')), 0);
    expect(node.paxos.proposal).toBe('won');
  });

  it('a single node completes its proposal after a crash between voting and adopting', () => {
    const node = new Node('a', alone);
    node.paxos.propose(topologyOf(['a', 'b'], 2), 0);
    node.restart(alone);
    expect(node.paxos.tick(1_000).chosen).toEqual(topologyOf(['a', 'b'], 2));
  });
});

describe('the Paxos proposer', () => {
  it('a proposer stores its own promise and sends prepare to all other voters', () => {
    const node = new Node('a');
    const outcome = node.paxos.propose(next('a'), 0);
    expect(sentMessages(outcome)).toEqual([
      { to: 'b', ...prepare(ballot(1, 'a')) },
      { to: 'c', ...prepare(ballot(1, 'a')) },
    ]);
    expect(node.vote()).toEqual({ promised: ballot(1, 'a'), accepted: undefined });
    expect(node.paxos.proposal).toBe('running');
  });

  // @rule 11
  it.each<[string, (own: TopologyBallot) => PaxosMessage]>([
    ['refuses', (own) => refused(own, ballot(1, 'b'))],
    ['starts its own ballot', () => prepare(ballot(1, 'c'))],
    ['promises', (own) => promise(own)],
  ])(
    'a proposer abandons the replacement of a member that %s before a majority has promised',
    (_, messageFor) => {
      const five = topologyOf(['a', 'b', 'c', 'd', 'e']);
      const instance = instanceOf(five);
      const node = new Node('a', five);
      const mine = ballotIn(node.paxos.propose(withDisk(five, 'c', 'f'.repeat(32)), 0));
      for (const [from, message] of [['c', messageFor(mine)] as const, ['b', promise(mine)] as const])
        node.receive(from, { ...message, instance });
      const request = sentMessages(node.receive('d', { ...promise(mine), instance }));
      expect(node.paxos.proposal).toBe('given_up');
      for (const message of request)
        expect(message).toMatchObject({
          kind: 'epochAccept',
          document: encodeTopology({ ...five, epoch: 2 }),
        });
    },
  );

  it.each([
    ['a new disk under its name', withDisk(BASE, 'c', 'f'.repeat(32))],
    ['another node', topologyOf(['a', 'b', 'd'], 2)],
  ])('a member abstains from voting for its own replacement by %s', (_, topology) => {
    const node = new Node('c');
    const request = accept(ballot(1, 'a'), encodeTopology(topology));
    expect(node.receive('a', request)).toMatchObject({ outbound: [], verdict: 'abstained' });
  });

  it('a proposer whose plan has expired does not preempt a rival’s ballot', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    node.paxos.tick(9_000);
    expect(kinds(node.receive('b', prepare(ballot(2, 'b')), 9_500))).toEqual(['epochPromise to b']);
    expect(kinds(node.paxos.tick(10_500))).toEqual([]);
    expect(node.paxos.proposal).toBe('given_up');
    expect(kinds(node.receive('b', accept(ballot(2, 'b'), documentOf('b')), 11_000))).toEqual([
      'epochAccepted to b',
    ]);
  });

  it('a proposer accepts its own document and sends accept requests once a majority has promised', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    const outcome = node.receive('b', promise(ballot(1, 'a')));
    expect(sentMessages(outcome)).toEqual([
      { to: 'b', ...accept(ballot(1, 'a'), documentOf('a')) },
      { to: 'c', ...accept(ballot(1, 'a'), documentOf('a')) },
    ]);
    expect(node.vote().accepted).toEqual({ ballot: ballot(1, 'a'), document: documentOf('a') });
    expect(node.receive('c', promise(ballot(1, 'a'))).verdict).toBe('late');
  });

  it('a proposer announces the chosen document to every other member, including non-voters', () => {
    const withJoiner = topologyOf(['a', 'b', 'c', 'd']);
    const members = withJoiner.members.map((member) =>
      member.name === 'd' ? { ...member, state: 'joining' as const } : member,
    );
    const base = { ...withJoiner, members };
    const node = new Node('a', base);
    const instance = instanceOf(base);
    const outcome = node.paxos.propose({ ...base, epoch: 2 }, 0);
    expect(kinds(outcome)).toEqual(['epochPrepare to b', 'epochPrepare to c']);
    node.receive('b', { kind: 'epochPromise', instance, ballot: ballot(1, 'a'), accepted: undefined });
    const last = node.receive('c', { kind: 'epochAccepted', instance, ballot: ballot(1, 'a') });
    expect(kinds(last)).toEqual(['epochChosen to b', 'epochChosen to c', 'epochChosen to d']);
    expect(last.chosen).toEqual({ ...base, epoch: 2 });
  });

  it('a proposer gives up its own plan for the document accepted in the highest reported ballot', () => {
    const five = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const instance = instanceOf(five);
    const document = (by: string) => encodeTopology(topologyOf(['a', 'b', 'c', 'd', 'e', by], 2));
    const node = new Node('a', five);
    const firstBallot = ballotIn(node.paxos.propose(topologyOf(['a', 'b', 'c', 'd', 'e', 'mine'], 2), 0));
    const receivePromise = (from: string, acceptance: Acceptance) =>
      node.receive(from, { kind: 'epochPromise', instance, ballot: firstBallot, accepted: acceptance });
    receivePromise('e', { ballot: ballot(2, 'c'), document: document('second') });
    const outcome = receivePromise('d', { ballot: ballot(1, 'e'), document: document('first') });
    expect(sentMessages(outcome)[0]).toMatchObject({ kind: 'epochAccept', document: document('second') });
    expect(node.vote(five).accepted?.document).toEqual(document('second'));
    node.paxos.adopt(ringOf(decodeTopology(document('second'))), 0);
    expect(node.paxos.proposal).toBe('another_won');
  });

  it('a proposer never reuses a ballot, even after a crash', () => {
    const node = new Node('a');
    expect(ballotIn(node.paxos.propose(next('a'), 0))).toEqual(ballot(1, 'a'));
    node.restart();
    expect(node.paxos.proposal).toBe('none');
    expect(ballotIn(node.paxos.propose(next('b'), 0))).toEqual(ballot(2, 'a'));
    // A response to the previous boot concerns a ballot that is over.
    expect(node.receive('b', promise(ballot(1, 'a'))).verdict).toBe('late');
  });

  it('a refused proposer waits, then starts a ballot above the reported promise', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    expect(node.receive('b', refused(ballot(1, 'a'), ballot(7, 'c'))).verdict).toBe('taken');
    expect(node.paxos.tick(499).outbound).toEqual([]);
    expect(ballotIn(node.paxos.tick(500))).toEqual(ballot(8, 'a'));
  });

  it('a proposer can win a ballot that one acceptor refused', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    node.receive('b', refused(ballot(1, 'a'), ballot(7, 'c')));
    node.receive('c', promise(ballot(1, 'a')));
    expect(node.receive('c', accepted(ballot(1, 'a'))).chosen).toEqual(next('a'));
  });

  it('a proposer resends the same ballot after a timeout, only to voters that have not responded', () => {
    const node = new Node('a', topologyOf(['a', 'b', 'c', 'd', 'e']));
    const instance = instanceOf(topologyOf(['a', 'b', 'c', 'd', 'e']));
    const firstBallot = ballotIn(node.paxos.propose(topologyOf(['a', 'b', 'c', 'd', 'e', 'f'], 2), 0));
    node.receive('c', { kind: 'epochPromise', instance, ballot: firstBallot, accepted: undefined });
    expect(node.paxos.tick(499).outbound).toEqual([]);
    const again = node.paxos.tick(500);
    expect(kinds(again)).toEqual(['epochPrepare to b', 'epochPrepare to d', 'epochPrepare to e']);
    expect(ballotIn(again)).toEqual(firstBallot);
    node.receive('d', { kind: 'epochPromise', instance, ballot: firstBallot, accepted: undefined }, 600);
    node.receive('e', { kind: 'epochAccepted', instance, ballot: firstBallot }, 600);
    const last = node.paxos.tick(1_100);
    expect(kinds(last)).toEqual(['epochAccept to b', 'epochAccept to c', 'epochAccept to d']);
  });

  it('a proposer doubles its wait after each outbid ballot until its plan expires', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    const waits = [500, 1_000, 2_000, 4_000];
    let nowMs = 0;
    let round = 1;
    for (const wait of waits) {
      node.receive('b', refused(ballot(round, 'a'), ballot(round, 'c')), nowMs);
      expect(node.paxos.tick(nowMs + wait - 1).outbound).toEqual([]);
      nowMs += wait;
      expect(ballotIn(node.paxos.tick(nowMs))).toEqual(ballot(++round, 'a'));
    }
    node.paxos.tick(10_001);
    expect(node.paxos.proposal).toBe('given_up');
  });

  it('a proposer counts each voter once', () => {
    const five = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const of = instanceOf(five);
    const node = new Node('a', five);
    const firstBallot = ballotIn(node.paxos.propose(topologyOf(['a', 'b', 'c', 'd', 'e', 'f'], 2), 0));
    const promises = {
      kind: 'epochPromise',
      instance: of,
      ballot: firstBallot,
      accepted: undefined,
    } as const;
    for (let i = 0; i < 5; i++) expect(node.receive('b', promises).outbound).toEqual([]);
    node.receive('c', promises);
    const votes = { kind: 'epochAccepted', instance: of, ballot: firstBallot } as const;
    for (let i = 0; i < 5; i++) expect(node.receive('b', votes).chosen).toBeUndefined();
    expect(node.receive('c', votes).chosen).toBeDefined();
  });

  it('a proposer ignores responses to a ballot that it has abandoned', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    node.receive('b', promise(ballot(1, 'a')));
    node.receive('c', refused(ballot(1, 'a'), ballot(1, 'c')));
    node.paxos.tick(10_000);
    node.receive('c', promise(ballot(2, 'a')));
    for (const response of [accepted(ballot(1, 'a')), refused(ballot(1, 'a'), ballot(9, 'c'))]) {
      expect(node.receive('b', response)).toEqual({ outbound: [], chosen: undefined, verdict: 'late' });
    }
    expect(node.receive('b', accepted(ballot(2, 'a'))).chosen).toEqual(next('a'));
  });

  it('a proposer refuses a second proposal while one is running', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    expect(node.paxos.propose(next('b'), 0)).toEqual({ outbound: [], chosen: undefined, refused: 'running' });
    expect(node.paxos.proposal).toBe('running');
  });

  it('a proposer reports its plan as overtaken when it skips to a later epoch', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    node.paxos.adopt(ringOf(topologyOf(NAMES, 3)), 0);
    expect(node.paxos.proposal).toBe('overtaken');
  });

  it('a proposer starts again at round 1 in the next instance', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    node.receive('b', refused(ballot(1, 'a'), ballot(7, 'c')));
    node.paxos.adopt(ringOf(next('c')), 0);
    expect(ballotIn(node.paxos.propose(topologyOf(NAMES, 3), 0))).toEqual(ballot(1, 'a'));
  });

  it('a proposer starts no ballot once the round numbers are exhausted', () => {
    const node = new Node('a');
    node.receive('b', prepare(ballot(ROUND_MAX, 'b')));
    expect(node.paxos.propose(next('a'), 0).outbound).toEqual([]);
    expect(node.paxos.tick(10_000).outbound).toEqual([]);
  });

  it('a proposer ignores promises from nodes that are not voters', () => {
    const node = new Node('a');
    node.paxos.propose(next('a'), 0);
    for (const stranger of ['d', 'by-a']) {
      expect(node.receive(stranger, promise(ballot(1, 'a')))).toMatchObject({
        verdict: 'stranger',
        outbound: [],
      });
    }
  });
});
