import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Scout } from './nats-scout.ts';

interface Link {
  readonly server: number;
}

interface Pod {
  readonly name: string;
  link: Link;
  isUp: boolean;
  scout?: Scout<Link>;
}

const delay = (ms: number) => new Promise((wake) => setTimeout(wake, ms));

/** Three NATS servers and their clients, in virtual time. Names that begin with `s` are storage nodes. */
class Bus {
  readonly pods: Pod[] = [];
  readonly moves: string[] = [];
  readonly log = vi.fn<() => void>();
  /** For each server, its side of the split. */
  sides = [0, 0, 0];
  visits = 0;
  calls = 0;
  /** The nodes that are too slow to answer a call that begins now. */
  late = (): readonly string[] => [];
  /** Runs when a scout connects to the other servers. */
  onVisit = () => undefined as unknown;

  constructor(servers: Readonly<Record<string, number>>) {
    for (const [name, server] of Object.entries(servers))
      this.pods.push({ name, link: { server }, isUp: true });
  }

  get members(): readonly string[] {
    return this.pods.map(({ name }) => name).filter((name) => name.startsWith('s'));
  }

  pod(name: string): Pod {
    return this.pods.find((pod) => pod.name === name)!;
  }

  reachedBy({ server }: Link): readonly string[] {
    const isReached = ({ isUp, link }: Pod) => isUp && this.sides[link.server] === this.sides[server];
    return this.members.filter((name) => isReached(this.pod(name)));
  }

  /** The pods that reach no majority. */
  get stranded(): readonly string[] {
    const isStranded = ({ isUp, link }: Pod) =>
      isUp && 2 * this.reachedBy(link).length <= this.members.length;
    return this.pods.filter(isStranded).map(({ name }) => name);
  }

  /** Routes that hang are the slow case: a call with a silent node takes its full time. */
  start(name: string, knowsMembers = true): void {
    const pod = this.pod(name);
    const role = name.startsWith('s') ? 'storage' : 'coordinator';
    pod.scout = new Scout<Link>(
      { role, name, log: this.log },
      {
        members: () => (knowsMembers ? this.members : undefined),
        current: () => pod.link,
        call: async (link, names = this.members) => {
          this.calls += names.length;
          const answered = this.reachedBy(link).filter(
            (node) => names.includes(node) && !this.late().includes(node),
          );
          await delay(answered.length < names.length ? 400 : 2);
          return new Set(answered);
        },
        visitOthers: async (here) => {
          this.visits++;
          this.onVisit();
          await delay(20);
          return [0, 1, 2].filter((server) => server !== here.server).map((server) => ({ server }));
        },
        moveTo: async (link) => {
          await delay(5);
          pod.link = link;
          this.moves.push(name);
        },
        leave: () => Promise.resolve(),
        nameOf: ({ server }) => `nats-${server}`,
        nowMs: Date.now,
      },
    );
  }

  startAll(): this {
    for (const { name, isUp } of this.pods) if (isUp) this.start(name);
    return this;
  }
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

it('wherever the processes are when NATS splits, all reach a majority within 5 s, and then none moves', async () => {
  const place = fc.record({ server: fc.nat(2), phaseMs: fc.nat(999) });
  await fc.assert(
    fc.property(
      fc.array(place, { minLength: 3, maxLength: 9 }),
      fc.array(place, { minLength: 1, maxLength: 2 }),
      fc.constantFrom([1, 0, 0], [0, 1, 2]),
      async (nodes, coordinators, sides) => {
        vi.clearAllTimers();
        const places = [
          ...nodes.map((each, i) => ({ ...each, name: `s${i}` })),
          ...coordinators.map((each, i) => ({ ...each, name: `c${i}` })),
        ];
        const bus = new Bus(Object.fromEntries(places.map(({ name, server }) => [name, server])));
        for (const { name, phaseMs } of places) setTimeout(() => bus.start(name), phaseMs);
        await pass(2_000);
        bus.sides = [...sides];
        await pass(5_000);
        expect(bus.stranded).toEqual([]);
        const { length } = bus.moves;
        await pass(5_000);
        expect(bus.moves).toHaveLength(length);
      },
    ),
    { numRuns: 60 },
  );
});

it('two equal sides that look at the same moment do not swap places', async () => {
  const bus = new Bus({ s0: 1, s1: 1, s2: 0, s3: 0 }).startAll();
  bus.sides = [1, 0, 0];
  await pass(20_000);
  expect(bus.moves).toEqual(['s2', 's3']);
});

it('the winner of a tie joins the other side if that side cannot move', async () => {
  const bus = new Bus({ s0: 0, s1: 1, s2: 2 });
  bus.pod('s2').isUp = false;
  bus.start('s0');
  bus.sides = [1, 0, 0];
  await pass(5_000);
  expect(bus.stranded).toEqual([]);
});

it('a coordinator that starts on a cut server, and knows no members, moves to the nodes', async () => {
  const bus = new Bus({ s0: 1, s1: 1, s2: 2, c0: 0 });
  bus.sides = [1, 0, 0];
  bus.start('c0', false);
  await pass(5_000);
  expect(bus.stranded).toEqual([]);
});

it('no process moves or reports a split while most nodes are really down', async () => {
  const bus = new Bus({ s0: 0, s1: 1, s2: 2, c0: 1 });
  for (const name of ['s0', 's1']) bus.pod(name).isUp = false;
  bus.startAll();
  await pass(60_000);
  expect(bus.visits).toBeGreaterThan(0);
  expect(bus.moves).toEqual([]);
  expect(bus.log.mock.calls).toEqual([]);
  expect(bus.pod('c0').scout?.split).toBeUndefined();
});

it('a node that starts or stops while a process looks at the other servers does not make it move', async () => {
  const bus = new Bus({ s0: 0, s1: 1, s2: 2, c0: 1 });
  for (const name of bus.members) bus.pod(name).isUp = false;
  bus.onVisit = () => (bus.pod('s0').isUp = !bus.pod('s0').isUp);
  bus.start('c0');
  await pass(10_000);
  expect(bus.visits).toBeGreaterThan(2);
  expect(bus.moves).toEqual([]);
  expect(bus.log.mock.calls).toEqual([]);
});

it('nodes that are so slow that they answer only some calls make no process move', async () => {
  const bus = new Bus({ s0: 0, s1: 1, s2: 2, c0: 1 });
  let visitedMs = 0;
  bus.onVisit = () => (visitedMs = Date.now());
  bus.late = () => (Date.now() - visitedMs === 20 ? [] : ['s0', 's1']);
  bus.start('c0');
  await pass(10_000);
  expect(bus.visits).toBeGreaterThan(2);
  expect(bus.moves).toEqual([]);
  expect(bus.log.mock.calls).toEqual([]);
});

it('a coordinator that reaches a majority stays, and reports the split once and until it heals', async () => {
  const bus = new Bus({ s0: 0, s1: 1, s2: 2, c0: 1 });
  bus.start('c0');
  await pass(5_000);
  bus.sides = [1, 0, 0];
  await pass(5_000);
  expect(bus.pod('c0').scout?.split).toEqual({ servers: 1, stranded: ['s0'] });
  await pass(10_000);
  bus.sides = [0, 0, 0];
  await pass(5_000);
  expect(bus.moves).toEqual([]);
  expect(bus.pod('c0').scout?.split).toBeUndefined();
  expect(bus.log.mock.calls).toEqual([
    [{ level: 'warn', event: 'nats_split', fields: { server: 'nats-1', cutOffFrom: 'nats-0' } }],
  ]);
});

it('a node of a large, healthy cluster calls six members a second, and visits no other server', async () => {
  const bus = new Bus(Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`s${i}`, i % 3])));
  bus.start('s0');
  await pass(10_500);
  expect(bus.calls).toBe(60);
  expect(bus.visits).toBe(0);
});

it('while a third of 30 nodes is down, a node still calls only six a second', async () => {
  const bus = new Bus(Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`s${i}`, i % 3])));
  for (const pod of bus.pods) pod.isUp = pod.link.server !== 2;
  bus.start('s0');
  await pass(5_000);
  bus.calls = 0;
  await pass(10_000);
  expect(bus.calls).toBeLessThanOrEqual(60);
  bus.sides = [1, 0, 0];
  await pass(5_000);
  expect(bus.visits).toBeGreaterThan(0);
});
