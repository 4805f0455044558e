import { Ring } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { diskOf, topologyOf } from '../../../testing/ring.ts';
import { readVote, type AcceptorState } from './acceptor.ts';
import { sameBallot } from './ballot.ts';
import { Disk, diskWith, PaxosPod, podOf, type PodMessage } from '../../../testing/paxos/pod.ts';
import { explore, type Rules } from '../../../testing/paxos/state-space.ts';

const NAMES = ['a', 'b', 'c'];
const BASE = topologyOf(NAMES);

function rulesOf(proposers: number, ballotsMax: number, more: Partial<Rules> = {}): Rules {
  const { pods = NAMES.map((name) => podOf(name, BASE)) } = more;
  const names = pods.map(({ name }) => name);
  return {
    pods,
    // Each proposer wants to add a different member.
    plans: new Map(names.slice(0, proposers).map((name) => [name, topologyOf([...names, `by-${name}`], 2)])),
    ballotsMax,
    restart: (pod) => new PaxosPod(pod.name, pod.store.afterCrash()),
    ...more,
  };
}

describe('Paxos safety under every schedule of messages and crashes', () => {
  // 6,485, 14,555 and 421,668 states. Three proposers with three ballots also pass, but take 1,373,011
  // states.
  it.each([
    [2, 2, 5_000],
    [3, 2, 10_000],
    [2, 3, 300_000],
  ])(
    'three members choose at most one document with %i proposers and %i ballots',
    (proposers, ballots, decided) => {
      const found = explore(rulesOf(proposers, ballots));
      expect(found.violation).toBeUndefined();
      expect(found.decided).toBeGreaterThan(decided);
    },
    600_000,
  );

  // 50,871 states with the responses to accepts dropped (the search counts the votes itself), and 425,222
  // with them delivered.
  it('four members, of which two are not a majority, choose at most one document', () => {
    const pods = [...NAMES, 'd'].map((name) => podOf(name, topologyOf([...NAMES, 'd'])));
    const found = explore(
      rulesOf(2, 2, { pods, lost: ['topologyResponse', 'epochChosen', 'epochAccepted', 'epochRefused'] }),
    );
    expect(found.violation).toBeUndefined();
    expect(found.decided).toBeGreaterThan(30_000);
  });

  // @rule 11
  it('three members that lose their disks and restart empty choose at most one document', () => {
    const restart = ({ name }: PaxosPod) => new PaxosPod(name, diskWith(BASE, diskOf(`${name}-new`)));
    const found = explore(rulesOf(3, 2, { restart }));
    expect(found.violation).toBeUndefined();
    expect(found.decided).toBeGreaterThan(50_000);
  });
});

/** Negative controls: each test breaks one rule, and an incomplete search would miss the violation. */
describe('shortest counterexamples for broken variants of Paxos', () => {
  const shortest = (rules: Rules) => explore(rules).violation;

  // @rule 11
  it('two documents are chosen if a disk keeps accepted documents but loses promises', () => {
    const pods = NAMES.map((name) => new PaxosPod(name, new ForgetsPromises(diskOf(name), CONTENT)));
    expect(shortest(rulesOf(2, 2, { pods }))).toEqual([
      'a proposes',
      'b proposes',
      'c receives epochPrepare 1a from a',
      'a receives epochPromise 1a from c',
      'a receives epochPrepare 1b from b',
      'c receives epochPrepare 1b from b',
      'b receives epochPromise 1b from c',
      'a receives epochAccept 1b from b',
      'c crashes',
      'c receives epochAccept 1a from a',
    ]);
  });

  // @rule 11
  it('two documents are chosen if votes belong to names, so that a member votes again with an empty disk', () => {
    expect(shortest(rulesOf(2, 2, { restart: ({ name }) => podOf(name, BASE) }))).toEqual([
      'a proposes',
      'b proposes',
      'c receives epochPrepare 1a from a',
      'a receives epochPromise 1a from c',
      'a crashes',
      'a receives epochPrepare 1b from b',
      'b receives epochPromise 1b from a',
      'a receives epochAccept 1b from b',
      'c receives epochAccept 1a from a',
    ]);
  });

  it('two documents are chosen if proposers ignore previously accepted documents', () => {
    const tamper = (message: PodMessage): PodMessage =>
      message.kind === 'epochPromise' ? { ...message, accepted: undefined } : message;
    expect(shortest(rulesOf(2, 2, { tamper }))).toEqual([
      'a proposes',
      'b proposes',
      'c receives epochPrepare 1a from a',
      'a receives epochPromise 1a from c',
      'a receives epochPrepare 1b from b',
      'b receives epochPromise 1b from a',
      'a receives epochAccept 1b from b',
      'c receives epochAccept 1a from a',
    ]);
  });

  it('two documents are chosen if proposers prefer the document accepted in the lowest ballot', () => {
    const tamper = (message: PodMessage): PodMessage => {
      if (message.kind !== 'epochPromise' || message.accepted === undefined) return message;
      const { ballot, document } = message.accepted;
      return { ...message, accepted: { ballot: { ...ballot, round: 100 - ballot.round }, document } };
    };
    expect(shortest(rulesOf(2, 3, { tamper }))).toEqual([
      'a proposes',
      'b proposes',
      'c receives epochPrepare 1a from a',
      'a receives epochPromise 1a from c',
      'a receives epochPrepare 1b from b',
      'c receives epochPrepare 1b from b',
      'b receives epochPromise 1b from c',
      'c receives epochAccept 1b from b',
      'c times out',
      'a receives epochPrepare 2c from c',
      'c receives epochPromise 2c from a',
      'a receives epochAccept 2c from c',
    ]);
  });
});

const CONTENT = diskWith(BASE, '').content;

/** A faulty disk: a crash keeps accepted documents but loses later promises. */
class ForgetsPromises extends Disk {
  private durable = this.meta;

  override writeMeta(name: string, value: Uint8Array): void {
    super.writeMeta(name, value);
    const { accepted } = voteOn(this.meta);
    const isDurable =
      accepted === undefined || sameBallot(voteOn(this.durable).accepted?.ballot, accepted.ballot);
    if (!isDurable) this.durable = this.meta;
  }

  override copy(): Disk {
    const copy = new ForgetsPromises(this.disk, this.meta);
    copy.durable = this.durable;
    return copy;
  }

  override afterCrash(): Disk {
    return new ForgetsPromises(this.disk, this.durable);
  }
}

function voteOn(content: ReadonlyMap<string, Uint8Array>): AcceptorState {
  return readVote(new Disk('', content), { epoch: 1, topology: new Ring(BASE, DIGEST_KEY).digest });
}
