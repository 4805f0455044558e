import { Prng } from '@circlet/shared/prng.ts';
import { withDisk } from '@circlet/shared/placement/change.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { cases, runs, seeds } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { topologyOf } from '../../../testing/ring.ts';
import { PaxosCluster } from '../../../testing/paxos/cluster.ts';

/**
 * Time limits in simulated milliseconds, for message delays of 1 to 20 ms. Each comment gives the worst case
 * measured in 19,200 runs with 1 to 9 members, or in 600 runs per cluster size for takeovers.
 */
/** 96 ms, or 211 ms if rivals start one after another: two round trips after the last outbidding. */
const CHOSEN_MS = 500;
/** 29 s, with 5 of 9 members alive, so that every one of them must receive each message. */
const CHOSEN_UNDER_LOSS_MS = 60_000;
/** 1.1 s: an acceptor that has accepted waits 0.5 to 1 s, plus one tick. */
const TAKEOVER_MS = 2_500;

/** An acceptor that has only promised waits until every plan has expired: 20 to 40 s. */
const ABANDONED_MS = 45_000;

const namesOf = (members: number) =>
  Array.from({ length: members }, (_, i) => `m${String(i).padStart(3, '0')}`);
/** Returns a plan that is unique to proposer `by`: it adds a member named after the proposer. */
const planOf = (names: readonly string[], by: string): Topology =>
  topologyOf([...names.slice(0, 255), `by-${by}`], 2);

function documents(cluster: PaxosCluster): readonly string[] {
  return [...new Set(cluster.alive.filter(({ epoch }) => epoch === 2).map(({ ring }) => ring.digest))];
}

/** Clusters in which any minority is dead and any number of live members have their own plans. */
const competitions = fc.integer({ min: 1, max: 9 }).chain((members) => {
  const names = namesOf(members);
  return fc.record({
    names: fc.constant(names),
    order: fc.shuffledSubarray(names, { minLength: members }),
    dead: fc.nat({ max: Math.ceil(members / 2) - 1 }),
    rivals: fc.integer({ min: 1, max: members }),
    seed: fc.nat(),
  });
});

function begin({
  names,
  order,
  dead,
  rivals,
  seed,
}: typeof competitions extends fc.Arbitrary<infer T> ? T : never) {
  const cluster = new PaxosCluster(topologyOf(names), seed);
  for (const name of order.slice(0, dead)) cluster.crash(name);
  const propose = (name: string) => cluster.propose(name, planOf(names, name));
  return { cluster, rivals: order.slice(dead).slice(0, rivals), propose };
}

describe('Paxos liveness with a majority alive', () => {
  it('rival proposers that start together quickly agree on one document', async () => {
    await fc.assert(
      fc.property(competitions, (competition) => {
        const { cluster, rivals, propose } = begin(competition);
        for (const name of rivals) propose(name);
        const allAdopted = () => cluster.alive.every(({ epoch }) => epoch === 2);
        expect(cluster.runUntil(allAdopted, CHOSEN_MS)).toBeDefined();
        expect(documents(cluster)).toHaveLength(1);
        const ends = rivals.map((name) => cluster.pod(name).machine.proposal);
        expect(ends.toSorted()).toEqual([...rivals.slice(1).map(() => 'another_won'), 'won']);
      }),
      runs(300),
    );
  });

  it('rival proposers that interrupt each other quickly agree on one document', async () => {
    await fc.assert(
      fc.property(
        competitions,
        fc.array(fc.nat({ max: 40 }), { minLength: 9, maxLength: 9 }),
        (competition, pauses) => {
          const { cluster, rivals, propose } = begin(competition);
          rivals.forEach((name, i) => {
            if (cluster.pod(name).epoch === 1) propose(name);
            cluster.run(pauses[i] ?? 0);
          });
          const allAdopted = () => cluster.alive.every(({ epoch }) => epoch === 2);
          expect(cluster.runUntil(allAdopted, CHOSEN_MS)).toBeDefined();
          expect(documents(cluster)).toHaveLength(1);
        },
      ),
      runs(300),
    );
  });

  it('rival proposers agree on one document although a fifth of all messages is lost', async () => {
    await fc.assert(
      fc.property(competitions, (competition) => {
        const { cluster, rivals, propose } = begin(competition);
        const prng = new Prng(competition.seed + 1);
        cluster.loses = () => prng.next() < 0.2;
        for (const name of rivals) propose(name);
        // Propose again after an expiry, as a caller that still wants the change does.
        const allEnded = () => {
          for (const name of rivals) if (cluster.pod(name).machine.proposal === 'given_up') propose(name);
          return rivals.every((name) => cluster.pod(name).machine.proposal !== 'running');
        };
        expect(cluster.runUntil(allEnded, CHOSEN_UNDER_LOSS_MS)).toBeDefined();
        expect(documents(cluster)).toHaveLength(1);
      }),
      runs(300),
    );
  });

  // @rule 11
  it('a proposer whose disk takes two seconds per commit still has its plan chosen', () => {
    for (const seed of seeds(20)) {
      const names = namesOf(5);
      const cluster = new PaxosCluster(topologyOf(names), seed);
      const [slow = ''] = names;
      // The slow node's accept requests are sent only after its commit.
      let fromMs: number | undefined;
      cluster.loses = (from, to, { kind }) => {
        if (from !== slow || to === slow || kind !== 'epochAccept') return false;
        fromMs ??= cluster.nowMs + 2_000;
        return cluster.nowMs < fromMs;
      };
      cluster.propose(slow, planOf(names, slow));
      const allAdopted = () => cluster.alive.every(({ epoch }) => epoch === 2);
      expect(cluster.runUntil(allAdopted, 10_000)).toBeDefined();
      expect(cluster.pod(slow).machine.proposal).toBe('won');
    }
  });

  it('a proposer that can send but not receive does not block the others', () => {
    for (const seed of seeds(50)) {
      const names = namesOf(5);
      const cluster = new PaxosCluster(topologyOf(names), seed);
      const [deaf = '', other = ''] = names;
      cluster.loses = (_, to) => to === deaf;
      cluster.propose(deaf, planOf(names, deaf));
      cluster.propose(other, planOf(names, other));
      expect(cluster.runUntil(() => cluster.pod(other).epoch === 2, TAKEOVER_MS)).toBeDefined();
    }
  });
});

describe('Paxos liveness after a proposer dies', () => {
  it.each([3, 5, 16, cases(254)])(
    'another member completes a dead proposer’s document that all %i members accepted and none learned',
    (members) => {
      for (const seed of seeds(members > 16 ? 1 : 30)) {
        const names = namesOf(members);
        const cluster = new PaxosCluster(topologyOf(names), seed);
        const [dying = ''] = names;
        cluster.loses = (_, to, { kind }) => to === dying && kind === 'epochAccepted';
        cluster.propose(dying, planOf(names, dying));
        const accepted = () => cluster.alive.every(({ vote }) => vote.accepted !== undefined);
        expect(cluster.runUntil(accepted, CHOSEN_MS)).toBeDefined();
        cluster.crash(dying);
        cluster.transmitted = 0;
        expect(
          cluster.runUntil(() => cluster.alive.every(({ epoch }) => epoch === 2), TAKEOVER_MS),
        ).toBeDefined();
        expect(documents(cluster)).toEqual([cluster.pod(names[1] ?? '').ring.digest]);
        expect(cluster.alive[0]?.ring.topology).toEqual(planOf(names, dying));
        // Only one or two members take over. A ballot and its announcement cost about five messages per
        // member.
        expect(cluster.transmitted / members).toBeLessThan(25);
      }
    },
  );

  // @rule 11
  it('the only other acceptor of a dead proposer’s document completes it once it reaches a majority', () => {
    for (const seed of seeds(50)) {
      const names = namesOf(3);
      const cluster = new PaxosCluster(topologyOf(names), seed);
      const [dying = '', other = '', third = ''] = names;
      cluster.loses = (_, to, { kind }) => to === third && kind === 'epochAccept';
      cluster.propose(dying, planOf(names, dying));
      expect(cluster.runUntil(() => cluster.pod(other).vote.accepted !== undefined, CHOSEN_MS)).toBeDefined();
      cluster.crash(dying);
      cluster.loses = () => false;
      expect(cluster.runUntil(() => cluster.pod(third).epoch === 2, TAKEOVER_MS)).toBeDefined();
      expect(cluster.pod(third).ring.topology).toEqual(planOf(names, dying));
    }
  });

  it('the survivors choose the unchanged topology if a proposer dies before any member accepted', () => {
    const names = namesOf(3);
    const cluster = new PaxosCluster(topologyOf(names), 1);
    const [dying = '', other = ''] = names;
    cluster.loses = (_, to, { kind }) => to === dying && kind === 'epochPromise';
    cluster.propose(dying, planOf(names, dying));
    const promised = () => cluster.alive.every(({ vote }) => vote.promised !== undefined);
    expect(cluster.runUntil(promised, CHOSEN_MS)).toBeDefined();
    cluster.crash(dying);
    const allAdopted = () => cluster.alive.every(({ epoch }) => epoch === 2);
    expect(cluster.runUntil(allAdopted, ABANDONED_MS)).toBeDefined();
    expect(cluster.pod(other).ring.topology).toEqual({ ...topologyOf(names), epoch: 2 });
    cluster.transmitted = 0;
    cluster.run(60_000);
    expect(cluster.transmitted).toBe(0);
  });

  it('all members agree on one topology when a proposer restarts with a document that only it accepted', () => {
    for (const seed of seeds(50)) {
      const names = namesOf(3);
      const cluster = new PaxosCluster(topologyOf(names), seed);
      const [dying = ''] = names;
      cluster.loses = (_, __, { kind }) => kind === 'epochAccept';
      cluster.propose(dying, planOf(names, dying));
      expect(cluster.runUntil(() => cluster.pod(dying).vote.accepted !== undefined, CHOSEN_MS)).toBeDefined();
      cluster.crash(dying);
      cluster.loses = () => false;
      cluster.start(dying);
      const allAdopted = () => cluster.alive.every(({ epoch }) => epoch === 2);
      expect(cluster.runUntil(allAdopted, ABANDONED_MS)).toBeDefined();
      expect(documents(cluster)).toHaveLength(1);
    }
  });
});

it('a proposer abandons its plan to replace a member’s disk when that member promises', () => {
  const names = namesOf(3);
  const [proposer = '', back = '', dead = ''] = names;
  const cluster = new PaxosCluster(topologyOf(names), 1);
  cluster.crash(dead);
  cluster.propose(proposer, withDisk(topologyOf(names), back, 'f'.repeat(32)));
  expect(cluster.runUntil(() => cluster.pod(proposer).epoch === 2, ABANDONED_MS)).toBeDefined();
  expect(cluster.pod(proposer).ring.topology).toEqual({ ...topologyOf(names), epoch: 2 });
});

describe('Paxos with half of the members dead', () => {
  it('without a majority nothing is chosen, and the plan expires rather than taking effect when a member returns', () => {
    const names = namesOf(4);
    const cluster = new PaxosCluster(topologyOf(names), 1);
    const [proposer = '', , third = '', fourth = ''] = names;
    for (const name of [third, fourth]) cluster.crash(name);
    cluster.propose(proposer, planOf(names, proposer));
    expect(cluster.runUntil(() => cluster.pod(proposer).epoch === 2, 600_000)).toBeUndefined();
    expect(cluster.pod(proposer).machine.proposal).toBe('given_up');
    // Three messages per attempt, at most twice a second: a rate that can be sustained for days.
    expect(cluster.transmitted).toBeLessThan(600 * 2 * 3);
    cluster.start(third);
    expect(cluster.runUntil(() => cluster.pod(proposer).epoch === 2, ABANDONED_MS)).toBeDefined();
    expect(cluster.pod(proposer).ring.topology).toEqual({ ...topologyOf(names), epoch: 2 });
  });
});
