import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../testing/cases.ts';
import { must } from '../assert.ts';
import type { MemberUpdate } from './member.ts';
import { SwimCluster } from '../../testing/swim-cluster.ts';

/**
 * Bounds in simulated milliseconds, for n members, the default config and delays of 1-20 ms. Each comment
 * gives the worst case measured with 3, 8 and 16 members, over 3,500 seeds for a crash, 1,500 for a pause,
 * 500 for half crashed and 200 under lies.
 */
/**
 * 8.0 s, 13.0 s, 15.7 s. The theoretical worst case is 2n - 1 periods until our own probe, plus the longest
 * suspicion.
 */
const crashSeenMs = (n: number): number => 10_000 + 1_000 * n;
/** 8.0 s (12.0 with 4), 21.4 s, 39.6 s: each dead member costs periods, and fewer are left to confirm. */
const halfSeenMs = (n: number): number => 20_000 + 3_000 * n;
/**
 * 2.0 s, 8.1 s, 5.4 s. Even if gossip is lost, each node probes every other within 2n - 1 periods and gets
 * its refutation.
 */
const backMs = (n: number): number => 2_000 + 2_000 * n;
/**
 * 3.4 s, 9.4 s, 16.4 s (under lies and 20 % loss): the stretched periods of nodes with a bad health score
 * must end first.
 */
const calmMs = (n: number): number => 10_000 + backMs(n);

const seed = fc.nat();
const size = fc.integer({ min: 3, max: 16 });

const everywhere = (check: (cluster: SwimCluster) => void, numRuns = 40): Promise<void> =>
  fc.assert(
    fc.property(size, seed, fc.boolean(), (members, from, busHints) => {
      const cluster = new SwimCluster({ size: members, seed: from, busHints });
      cluster.run(3_000);
      check(cluster);
    }),
    runs(numRuns),
  );

describe('without faults', () => {
  it('without faults no member is suspected, and each sends two messages a second whatever the cluster size', async () => {
    await everywhere((cluster) => {
      cluster.run(57_000);
      expect(cluster.changes).toEqual([]);
      expect(cluster.violations).toEqual([]);
      expect(cluster.transmitted / cluster.size / 60).toBeLessThanOrEqual(2.05);
    });
  });

  it('without faults no member of a one- or two-node cluster is suspected', () => {
    for (const members of [1, 2]) {
      const cluster = new SwimCluster({ size: members, seed: 1 });
      cluster.run(60_000);
      expect(cluster.changes).toEqual([]);
    }
  });
});

describe('a crash', () => {
  it('all members detect a crash within the bound, and suspect no other member', async () => {
    await everywhere((cluster) => {
      const dead = cluster.name(0);
      cluster.crash(dead);
      expect(cluster.runUntil(() => cluster.agree([dead], 'down'), crashSeenMs(cluster.size))).toBeDefined();
      expect(cluster.changes.filter(({ name }) => name !== dead)).toEqual([]);
    });
  });

  it('when half the members crash, the other half detects it', async () => {
    await everywhere((cluster) => {
      const half = cluster.names.slice(0, Math.floor(cluster.size / 2));
      for (const name of half) cluster.crash(name);
      expect(cluster.runUntil(() => cluster.agree(half, 'down'), halfSeenMs(cluster.size))).toBeDefined();
      expect(cluster.agree(cluster.names.slice(half.length), 'alive')).toBe(true);
    });
  });

  it('in a two-node cluster a crash is detected without helpers', () => {
    const cluster = new SwimCluster({ size: 2, seed: 3 });
    cluster.crash(cluster.name(1));
    expect(cluster.runUntil(() => cluster.agree([cluster.name(1)], 'down'), 7_000)).toBeDefined();
  });

  it('a crash costs each member a bounded number of messages, whatever the cluster size', () => {
    const rates = [5, 16].map((members) => {
      const cluster = new SwimCluster({ size: members, seed: 11, busHints: true });
      cluster.run(3_000);
      cluster.crash(cluster.name(0));
      const before = cluster.transmitted;
      const tookMs =
        cluster.runUntil(() => cluster.agree([cluster.name(0)], 'down'), crashSeenMs(cluster.size)) ??
        Number.NaN;
      const during = (cluster.transmitted - before) / (members - 1) / (tookMs / 1_000);
      cluster.run(10_000);
      const settled = cluster.transmitted;
      cluster.run(60_000);
      return { during, after: (cluster.transmitted - settled) / (members - 1) / 60 };
    });
    for (const { during, after } of rates) {
      expect(during).toBeLessThan(14);
      expect(after).toBeLessThanOrEqual(2);
    }
  });
});

describe('a pause of ten seconds', () => {
  it.each(['kept', 'lost'] as const)(
    'a paused member is alive again within the bound, and no other is suspected (its messages %s)',
    async (mail) => {
      await everywhere((cluster) => {
        const sleeper = cluster.name(0);
        cluster.pause(sleeper);
        cluster.run(10_000);
        cluster.resume(sleeper, mail);
        expect(
          cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size)),
        ).toBeDefined();
        cluster.run(30_000);
        expect(cluster.agree(cluster.names, 'alive')).toBe(true);
        expect(cluster.changes.filter(({ name }) => name !== sleeper)).toEqual([]);
      });
    },
  );
});

describe('a restart', () => {
  it('a member restarted at incarnation 0 is alive again within the bound, after a short or a long absence', async () => {
    await everywhere((cluster) => {
      const [first, second] = [cluster.name(0), cluster.name(1)];
      for (const absentMs of [500, 40_000]) {
        for (const name of [first, second]) {
          cluster.crash(name);
          cluster.run(absentMs);
          cluster.start(name);
          expect(
            cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size)),
          ).toBeDefined();
        }
      }
    }, 15);
  });

  it('a restarted member is alive again even if its old incarnation was in the thousands', () => {
    const cluster = new SwimCluster({ size: 5, seed: 5 });
    const name = cluster.name(0);
    for (let i = 0; i < 3; i += 1) {
      const known = cluster.swim(name).members()[0]?.incarnation ?? 0;
      const updates: MemberUpdate[] = [{ name, status: 'suspect', incarnation: known + 1_000 }];
      cluster.forge(cluster.name(1), name, { kind: 'ack', seq: 1, incarnation: 0, updates });
      cluster.run(20_000);
    }
    expect(cluster.swim(cluster.name(1)).members()[0]).toEqual({ name, status: 'alive', incarnation: 3_003 });
    cluster.crash(name);
    cluster.run(40_000);
    cluster.start(name);
    expect(cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size))).toBeDefined();
  });
});

describe('a partition', () => {
  it('a partition between two members changes no status, because helpers relay the probes', async () => {
    await everywhere((cluster) => {
      const [a, b] = [cluster.name(0), cluster.name(1)];
      for (const split of [() => cluster.partitions.add(`${a}>${b}`), () => cluster.partition(a, b)]) {
        split();
        cluster.run(60_000);
      }
      expect(cluster.changes).toEqual([]);
    });
  });

  it('a refutation gets around a partition between two members', async () => {
    await everywhere((cluster) => {
      const [a, b, c] = [cluster.name(0), cluster.name(1), cluster.name(2)];
      cluster.partition(a, b);
      const updates: MemberUpdate[] = [{ name: b, status: 'suspect', incarnation: 0 }];
      cluster.forge(c, a, { kind: 'ack', seq: 1, incarnation: 0, updates });
      expect(cluster.swim(a).status(b)).toBe('suspect');
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size)),
      ).toBeDefined();
    });
  });

  it('the two halves of a partitioned cluster find each other after it heals', async () => {
    await everywhere((cluster) => {
      const middle = Math.floor(cluster.size / 2);
      for (const left of cluster.names.slice(0, middle))
        for (const right of cluster.names.slice(middle)) cluster.partition(left, right);
      cluster.run(60_000);
      expect(cluster.swim(cluster.name(0)).status(cluster.name(middle))).toBe('down');
      cluster.partitions.clear();
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size)),
      ).toBeDefined();
    }, 20);
  });

  it('a node that receives nothing cannot convince the others that their peers are down', async () => {
    await everywhere((cluster) => {
      const deaf = cluster.name(0);
      for (const name of cluster.names) cluster.partitions.add(`${name}>${deaf}`);
      cluster.run(60_000);
      const verdicts = cluster.changes.filter(
        ({ observer, status }) => observer !== deaf && status === 'down',
      );
      expect(verdicts.every(({ name }) => name === deaf)).toBe(true);
      expect(verdicts).toHaveLength(cluster.size - 1);
    }, 20);
  });
});

describe('20 % loss', () => {
  it('all false verdicts caused by message loss are withdrawn once it stops', async () => {
    await everywhere((cluster) => {
      cluster.loss = 0.2;
      cluster.run(60_000);
      cluster.loss = 0;
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), calmMs(cluster.size)),
      ).toBeDefined();
    });
  });

  it('in a two-node cluster, message loss causes false verdicts that are later refuted', () => {
    let verdicts = 0;
    for (let from = 0; from < 20; from += 1) {
      const cluster = new SwimCluster({ size: 2, seed: from });
      cluster.loss = 0.4;
      cluster.run(60_000);
      verdicts += cluster.changes.filter(({ status }) => status === 'down').length;
      cluster.loss = 0;
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), calmMs(cluster.size)),
      ).toBeDefined();
    }
    expect(verdicts).toBeGreaterThan(0);
  });

  it('20 % message loss does not hide a crash', async () => {
    await everywhere((cluster) => {
      cluster.loss = 0.2;
      cluster.crash(cluster.name(0));
      expect(
        cluster.runUntil(() => cluster.agree([cluster.name(0)], 'down'), 3 * crashSeenMs(cluster.size)),
      ).toBeDefined();
    }, 20);
  });
});

/**
 * Sends every other member a message claiming that all but the liar are down, at absurd, current or plausible
 * incarnations.
 */
function lie(cluster: SwimCluster, round: number): void {
  const victims = cluster.names.slice(1);
  for (const to of victims.filter((name) => cluster.pods.has(name))) {
    const updates = cluster
      .swim(to)
      .members()
      .filter(({ name }) => victims.includes(name))
      .map(({ name, incarnation }): MemberUpdate => {
        const claims = [2 ** 53, 2 ** 53 - 1, incarnation, incarnation + 1, incarnation + 1_000];
        return { name, status: 'down', incarnation: must(claims[round % 5], 'five claims') };
      });
    cluster.forge(cluster.name(0), to, { kind: 'ack', seq: 1, incarnation: 0, updates });
  }
}

function underLies(cluster: SwimCluster): void {
  for (let round = 0; round < 300; round += 1) {
    lie(cluster, round);
    cluster.run(100);
  }
}

describe('a liar that accuses all members ten times a second', () => {
  it('a liar gets no member marked down, causes little traffic, and leaves no lasting effect', async () => {
    await everywhere((cluster) => {
      const before = cluster.transmitted;
      underLies(cluster);
      expect(cluster.changes.filter(({ status }) => status === 'down')).toEqual([]);
      expect((cluster.transmitted - before) / cluster.size / 30).toBeLessThan(8);
      expect(cluster.largestMessage).toBeLessThanOrEqual(16);
      expect(cluster.violations).toContain('malformed');
      expect(cluster.violations).toContain('version jump refused');
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), backMs(cluster.size)),
      ).toBeDefined();
    }, 15);
  });

  it('a liar combined with 20 % loss causes few false verdicts, and none that lasts', async () => {
    await everywhere((cluster) => {
      cluster.loss = 0.2;
      underLies(cluster);
      cluster.loss = 0;
      expect(
        cluster.runUntil(() => cluster.agree(cluster.names, 'alive'), calmMs(cluster.size)),
      ).toBeDefined();
      expect(cluster.changes.filter(({ status }) => status === 'down').length).toBeLessThanOrEqual(3);
    }, 10);
  });

  it('a liar does not prevent the detection of a real crash', async () => {
    await everywhere((cluster) => {
      const dead = cluster.name(cluster.size - 1);
      cluster.crash(dead);
      underLies(cluster);
      // Each higher incarnation restarts the suspicion, until the jump limit of 1,000 is used up, since the
      // dead member cannot raise it. The worst case measured is 35 s, with 16 members after 30 s of lies.
      const limitMs = halfSeenMs(cluster.size);
      expect(cluster.runUntil(() => cluster.agree([dead], 'down'), limitMs)).toBeDefined();
    }, 10);
  });
});
