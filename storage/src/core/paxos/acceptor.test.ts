import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import { describe, expect, it } from 'vitest';
import { NO_VOTE } from './acceptor.ts';
import {
  instanceOf,
  accept,
  accepted,
  ballot,
  ballotIn,
  BASE,
  documentOf,
  next,
  Node,
  BASE_INSTANCE,
  prepare,
  promise,
  refused,
  ringOf,
  sentMessages,
} from '../../../testing/paxos/node.ts';

describe('the Paxos acceptor', () => {
  it('an acceptor stores a promise before responding, and reports what it had accepted', () => {
    const node = new Node('c');
    expect(sentMessages(node.receive('a', prepare(ballot(1, 'a'))))).toEqual([
      { to: 'a', ...promise(ballot(1, 'a')) },
    ]);
    node.receive('a', accept(ballot(1, 'a'), documentOf('a')));
    node.restart();
    const held = { ballot: ballot(1, 'a'), document: documentOf('a') };
    expect(sentMessages(node.receive('b', prepare(ballot(1, 'b'))))).toEqual([
      { to: 'b', ...promise(ballot(1, 'b'), held) },
    ]);
    expect(node.vote()).toEqual({ promised: ballot(1, 'b'), accepted: held });
  });

  it('an acceptor refuses a ballot below its promise, and reports the promised ballot', () => {
    const node = new Node('c');
    node.receive('b', prepare(ballot(2, 'b')));
    node.restart();
    const { writes } = node.store;
    for (const request of [prepare(ballot(2, 'a')), accept(ballot(2, 'a'), documentOf('a'))]) {
      expect(sentMessages(node.receive('a', request))).toEqual([
        { to: 'a', ...refused(ballot(2, 'a'), ballot(2, 'b')) },
      ]);
    }
    expect(node.store.writes).toBe(writes);
    expect(node.vote().accepted).toBeUndefined();
  });

  it('an acceptor accepts a ballot that it never promised, unless it promised a higher one', () => {
    const node = new Node('c');
    node.receive('a', prepare(ballot(1, 'a')));
    expect(sentMessages(node.receive('b', accept(ballot(1, 'b'), documentOf('b'))))).toEqual([
      { to: 'b', ...accepted(ballot(1, 'b')) },
    ]);
    expect(node.vote()).toEqual({
      promised: ballot(1, 'b'),
      accepted: { ballot: ballot(1, 'b'), document: documentOf('b') },
    });
  });

  it('an acceptor responds to a duplicate request without writing to its store', () => {
    const node = new Node('c');
    for (const request of [prepare(ballot(1, 'a')), accept(ballot(1, 'a'), documentOf('a'))]) {
      const first = node.receive('a', request);
      const { writes } = node.store;
      expect(node.receive('a', request)).toEqual(first);
      expect(node.store.writes).toBe(writes);
    }
  });

  it('an acceptor rejects a ballot that does not belong to the sender', () => {
    const node = new Node('c');
    for (const request of [prepare(ballot(1, 'a')), accept(ballot(1, 'a'), documentOf('a'))]) {
      expect(() => node.receive('b', request)).toThrow('a ballot of another node');
    }
    expect(node.vote()).toEqual(NO_VOTE);
  });

  it('an acceptor rejects a second document in one ballot, which only two processes sharing a disk could send', () => {
    const node = new Node('c');
    node.receive('a', accept(ballot(1, 'a'), documentOf('a')));
    expect(() => node.receive('a', accept(ballot(1, 'a'), documentOf('b')))).toThrow(DecodeError);
    expect(node.vote().accepted?.document).toEqual(documentOf('a'));
  });

  it('an acceptor copies an accepted document out of its frame', () => {
    const node = new Node('c');
    const frame = documentOf('a');
    node.receive('a', accept(ballot(1, 'a'), frame));
    frame.fill(0);
    expect(sentMessages(node.receive('b', prepare(ballot(2, 'b'))))[0]).toMatchObject({
      accepted: { document: documentOf('a') },
    });
  });

  it('an acceptor that learns no outcome proposes the accepted document itself', () => {
    const node = new Node('c');
    node.receive('a', accept(ballot(1, 'a'), documentOf('a')), 1_000);
    expect(node.paxos.tick(1_499).outbound).toEqual([]);
    expect(sentMessages(node.paxos.tick(1_500))).toEqual([
      { to: 'a', ...prepare(ballot(2, 'c')) },
      { to: 'b', ...prepare(ballot(2, 'c')) },
    ]);
    const outcome = node.receive('b', promise(ballot(2, 'c')), 1_600);
    expect(sentMessages(outcome)[0]).toEqual({ to: 'a', ...accept(ballot(2, 'c'), documentOf('a')) });
  });

  it('an acceptor delays its own ballot when another proposer has started one', () => {
    const node = new Node('c');
    node.receive('a', accept(ballot(1, 'a'), documentOf('a')), 0);
    node.receive('b', prepare(ballot(2, 'b')), 400);
    expect(node.paxos.tick(899).outbound).toEqual([]);
    expect(ballotIn(node.paxos.tick(900))).toEqual(ballot(3, 'c'));
  });

  it('an acceptor learns the chosen document from any member, but not from a non-member', () => {
    const node = new Node('c');
    const chosen: PaxosMessage = { kind: 'epochChosen', instance: BASE_INSTANCE, document: documentOf('a') };
    expect(node.receive('b', chosen).chosen).toEqual(next('a'));
    expect(node.receive('d', chosen)).toMatchObject({ verdict: 'stranger', chosen: undefined });
  });
});

describe('messages of a completed Paxos instance', () => {
  const later = next('a');
  const everything: readonly PaxosMessage[] = [
    prepare(ballot(9, 'a')),
    accept(ballot(9, 'a'), documentOf('b')),
    promise(ballot(1, 'c')),
    accepted(ballot(1, 'c')),
    refused(ballot(1, 'c'), ballot(9, 'a')),
    { kind: 'epochChosen', instance: BASE_INSTANCE, document: documentOf('b') },
  ];

  function successor(): Node {
    const node = new Node('c');
    node.paxos.propose(next('c'), 0);
    node.receive('a', accept(ballot(2, 'a'), documentOf('a')));
    node.paxos.adopt(ringOf(later), 0);
    return node;
  }

  it('a message of a completed instance changes nothing, and a request shows that its sender is behind', () => {
    const node = successor();
    const { writes } = node.store;
    const verdicts = everything.map((message) => node.receive('a', message));
    expect(verdicts.map(({ verdict }) => verdict)).toEqual([
      'behind',
      'behind',
      'late',
      'late',
      'late',
      'late',
    ]);
    for (const { outbound, chosen } of verdicts) {
      expect(outbound).toEqual([]);
      expect(chosen).toBeUndefined();
    }
    expect(node.store.writes).toBe(writes);
    expect(node.paxos.tick(60_000).outbound).toEqual([]);
  });

  it('a node starts the next instance without a vote, even after a restart', () => {
    const node = successor();
    expect(node.vote(later)).toEqual(NO_VOTE);
    node.restart(later);
    const request: PaxosMessage = {
      kind: 'epochPrepare',
      instance: instanceOf(later),
      ballot: ballot(1, 'a'),
    };
    expect(sentMessages(node.receive('a', request))).toEqual([
      {
        to: 'a',
        kind: 'epochPromise',
        instance: instanceOf(later),
        ballot: ballot(1, 'a'),
        accepted: undefined,
      },
    ]);
    // The new vote has overwritten the vote of the previous instance.
    expect(node.vote(BASE)).toEqual(NO_VOTE);
    expect(node.vote(later).promised).toEqual(ballot(1, 'a'));
  });
});
