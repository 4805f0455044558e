import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../testing/cases.ts';
import { type OwnersByVnode, type PlannedMember, planPlacement } from './planner.ts';

/** A plan with everything it was made from. */
interface Plan {
  readonly before: OwnersByVnode | undefined;
  readonly members: readonly PlannedMember[];
  readonly vnodes: number;
  readonly replicas: number;
  readonly after: OwnersByVnode;
}

function plan(
  before: OwnersByVnode | undefined,
  members: readonly PlannedMember[],
  size: { vnodes: number; replicas: number },
): Plan {
  return { before, members, ...size, after: planPlacement(before, members, size) };
}

const equalNodes = (count: number, zones = 1): PlannedMember[] =>
  Array.from({ length: count }, (_, at) => ({ name: `node-${at}`, zone: `zone-${at % zones}`, weight: 1 }));

// --- The planner's guarantees, computed independently ---

const seatsOf = ({ replicas, members }: Plan) => Math.min(replicas, members.length);

const tally = (names: readonly string[]) => {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return (name: string) => counts.get(name) ?? 0;
};

const nodesByZone = (members: readonly PlannedMember[]) => Map.groupBy(members, ({ zone }) => zone);

/** Returns each zone's limit of replicas per vnode, by dealing out the seats one by one, zone after zone. */
function zoneLimits(members: readonly PlannedMember[], seats: number): Map<string, number> {
  const zones = nodesByZone(members);
  const dealt = new Map<string, number>();
  for (let left = seats; left > 0;) {
    for (const [zone, nodes] of zones) {
      const has = dealt.get(zone) ?? 0;
      if (left === 0 || has === nodes.length) continue;
      dealt.set(zone, has + 1);
      left -= 1;
    }
  }
  const most = Math.max(...dealt.values());
  return new Map(Array.from(zones, ([zone, nodes]) => [zone, Math.min(nodes.length, most)]));
}

/** Water-filling by bisection: the level at which min(limit, level * weight) adds up to the total. */
function pour(total: number, parts: readonly { weight: number; limit: number }[]): number[] {
  const at = (level: number) => parts.map(({ weight, limit }) => Math.min(limit, level * weight));
  let low = 0;
  let high = total;
  for (let round = 0; round < 100; round++) {
    const middle = (low + high) / 2;
    if (at(middle).reduce((sum, part) => sum + part, 0) < total) low = middle;
    else high = middle;
  }
  return at(high);
}

/** Returns the range of replicas that each node may hold. */
function quotas(result: Plan): Map<string, { least: number; most: number }> {
  const limits = zoneLimits(result.members, seatsOf(result));
  const zones = [...nodesByZone(result.members)].map(([zone, nodes]) => ({
    nodes: nodes.map((node) => ({ ...node, limit: result.vnodes })),
    weight: nodes.reduce((sum, node) => sum + node.weight, 0),
    limit: limits.get(zone)! * result.vnodes,
  }));
  const parts = pour(result.vnodes * seatsOf(result), zones);
  const shares = zones.flatMap(({ nodes }, at) =>
    pour(parts[at]!, nodes).map((share, node) => [nodes[node]!.name, share] as const),
  );
  return new Map(
    shares.map(([name, share]) => [name, { least: Math.floor(share + 1e-6), most: Math.ceil(share - 1e-6) }]),
  );
}

/** Returns the range of vnodes that each node may lead. */
function leadQuotas(result: Plan): Map<string, { least: number; most: number }> {
  const held = tally(result.after.flat());
  return new Map(
    result.members.map(({ name }) => {
      const share = held(name) / seatsOf(result);
      return [name, { least: Math.floor(share), most: Math.ceil(share) }];
    }),
  );
}

const movesOf = ({ before, after }: Plan): number =>
  after.flatMap((owners, vnode) => owners.filter((owner) => !before?.[vnode]?.includes(owner))).length;

/** Counts the vnodes in which a remaining owner changed slots although its old slot still exists. */
const swapsOf = ({ before, after }: Plan): number =>
  after.filter((owners, vnode) =>
    before?.[vnode]?.some(
      (owner, slot) => slot < owners.length && owners.indexOf(owner) > -1 && owners[slot] !== owner,
    ),
  ).length;

/**
 * Returns whether the same constraints allow fewer moves. A placement is a flow, so a better one implies a
 * cycle "i takes a replica, j gives one up; j takes one, k gives one up; ..." that saves a move. `slack` is
 * the vertex for a node that may simply hold one more or one less. Floyd-Warshall finds such a cycle.
 */
function canSaveMoves(result: Plan): boolean {
  const { before, members, after } = result;
  const limits = zoneLimits(members, seatsOf(result));
  const bounds = quotas(result);
  const held = tally(after.flat());
  const slack = members.length;
  const gain = Array.from({ length: slack + 1 }, () => Array.from({ length: slack + 1 }, () => Infinity));
  const indexOf = new Map(members.map(({ name }, at) => [name, at]));

  for (const [at, { name }] of members.entries()) {
    if (held(name) < bounds.get(name)!.most) gain[slack]![at] = 0;
    if (held(name) > bounds.get(name)!.least) gain[at]![slack] = 0;
  }
  for (const [vnode, owners] of after.entries()) {
    const isNew = (name: string) => (before?.[vnode]?.includes(name) ? 0 : 1);
    const inZone = tally(owners.map((owner) => members[indexOf.get(owner)!]!.zone));
    for (const [taker, { name, zone }] of members.entries()) {
      if (owners.includes(name)) continue;
      for (const owner of owners) {
        const giver = indexOf.get(owner)!;
        if (members[giver]!.zone !== zone && inZone(zone) === limits.get(zone)) continue;
        gain[taker]![giver] = Math.min(gain[taker]![giver]!, isNew(name) - isNew(owner));
      }
    }
  }
  for (const [k, through] of gain.entries()) {
    for (const row of gain) {
      const toK = row[k]!;
      if (toK === Infinity) continue;
      for (let j = 0; j <= slack; j++) row[j] = Math.min(row[j]!, toK + through[j]!);
    }
  }
  return gain.some((row, at) => row[at]! < 0);
}

const GUARANTEES: Record<string, (result: Plan) => boolean> = {
  'every vnode has its owners, all different and all members': (result) => {
    const names = new Set(result.members.map(({ name }) => name));
    return (
      result.after.length === result.vnodes &&
      result.after.every(
        (owners) =>
          owners.length === seatsOf(result) &&
          new Set(owners).size === owners.length &&
          owners.every((owner) => names.has(owner)),
      )
    );
  },
  'no zone is above its limit': (result) => {
    const zoneOf = new Map(result.members.map(({ name, zone }) => [name, zone]));
    const limits = zoneLimits(result.members, seatsOf(result));
    return result.after.every((owners) => {
      const inZone = tally(owners.map((owner) => zoneOf.get(owner)!));
      return [...limits].every(([zone, limit]) => inZone(zone) <= limit);
    });
  },
  'no zone is above ceil(owners / zones) if all have that many nodes': (result) => {
    const zones = [...nodesByZone(result.members).values()];
    const evenly = Math.ceil(seatsOf(result) / zones.length);
    if (zones.some((nodes) => nodes.length < evenly)) return true;
    return result.after.every((owners) =>
      zones.every((nodes) => nodes.filter(({ name }) => owners.includes(name)).length <= evenly),
    );
  },
  'every node holds its share, rounded down or up': (result) => {
    const held = tally(result.after.flat());
    return [...quotas(result)].every(([name, { least, most }]) => held(name) >= least && held(name) <= most);
  },
  'every node leads its part of what it holds, rounded down or up': (result) => {
    const leads = tally(result.after.map((owners) => owners[0]!));
    return [...leadQuotas(result)].every(
      ([name, { least, most }]) => leads(name) >= least && leads(name) <= most,
    );
  },
  'kept owners keep their slots, or one changes places with the lead': (result) =>
    result.after.every((owners, vnode) => {
      const old = result.before?.[vnode]?.slice(0, owners.length) ?? [];
      const displaced = old.filter((owner, slot) => owners.includes(owner) && owners[slot] !== owner);
      return displaced.every((owner) => owner === old[0] || owner === owners[0]);
    }),
  'no replica moves that could stay': (result) => !canSaveMoves(result),
};

const brokenGuarantees = (result: Plan) =>
  Object.keys(GUARANTEES).filter((guarantee) => !GUARANTEES[guarantee]!(result));

// --- Random clusters ---

const membersOf = (max: { nodes: number; zones: number; weight: number }) =>
  fc.uniqueArray(
    fc.record({
      name: fc.integer({ min: 0, max: 99 }).map((at) => `node-${at}`),
      zone: fc.integer({ min: 1, max: max.zones }).map((at) => `zone-${at}`),
      weight: fc.integer({ min: 1, max: max.weight }),
    }),
    { selector: ({ name }) => name, minLength: 1, maxLength: max.nodes, size: 'max' },
  );

const cluster = fc.record({
  members: fc.integer({ min: 1, max: 5 }).chain((zones) => membersOf({ nodes: 64, zones, weight: 8 })),
  replicas: fc.integer({ min: 1, max: 7 }),
});
const vnodes = fc.constantFrom(1, 2, 8, 64, 256);

/** Successive configurations of one cluster: nodes join, leave, change zone and weight, and N changes. */
const sequences = fc.oneof(
  fc.array(cluster, { minLength: 1, maxLength: 3 }),
  cluster.chain(({ members, replicas }) =>
    fc
      .array(fc.subarray(members, { minLength: 1 }), { minLength: 1, maxLength: 4 })
      .map((steps) => steps.map((some) => ({ members: some, replicas }))),
  ),
);

function planAll(
  sequence: readonly { members: PlannedMember[]; replicas: number }[],
  ringSize: number,
): Plan[] {
  const plans: Plan[] = [];
  for (const { members, replicas } of sequence) {
    plans.push(plan(plans.at(-1)?.after, members, { vnodes: ringSize, replicas }));
  }
  return plans;
}

describe('random placements', { timeout: 30_000 }, () => {
  it('a placement spreads zones, balances replicas and leads, and moves no replica that could stay', async () => {
    await fc.assert(
      fc.property(sequences, vnodes, (sequence, ringSize) => {
        for (const step of planAll(sequence, ringSize)) expect(brokenGuarantees(step)).toEqual([]);
      }),
      runs(150),
    );
  });

  it('the planner meets its guarantees starting from an arbitrary placement', async () => {
    const chaos = cluster.chain(({ members, replicas }) =>
      fc.record({
        members: fc.constant(members),
        replicas: fc.constant(replicas),
        before: fc.array(
          fc.uniqueArray(fc.constantFrom(...members.map(({ name }) => name), 'gone-1', 'gone-2'), {
            maxLength: 7,
          }),
          { minLength: 64, maxLength: 64 },
        ),
      }),
    );
    await fc.assert(
      fc.property(chaos, ({ members, replicas, before }) => {
        expect(brokenGuarantees(plan(before, members, { vnodes: 64, replicas }))).toEqual([]);
      }),
      runs(150),
    );
  });

  it('a placement does not depend on the order of the members', async () => {
    const shuffled = cluster.chain(({ members, replicas }) =>
      fc.record({
        members: fc.constant(members),
        replicas: fc.constant(replicas),
        others: fc.shuffledSubarray(members, { minLength: members.length }),
      }),
    );
    await fc.assert(
      fc.property(shuffled, vnodes, ({ members, others, replicas }, ringSize) => {
        const size = { vnodes: ringSize, replicas };
        const first = planPlacement(undefined, members, size);
        expect(planPlacement(undefined, others, size)).toEqual(first);
        const fewer = members.slice(Math.floor(members.length / 2));
        const fewerOthers = others.filter((member) => fewer.includes(member));
        expect(planPlacement(first, fewerOthers, size)).toEqual(planPlacement(first, fewer, size));
      }),
      runs(80),
    );
  });

  it('replanning an unchanged cluster changes nothing', async () => {
    await fc.assert(
      fc.property(sequences, vnodes, (sequence, ringSize) => {
        const { after, members, replicas } = planAll(sequence, ringSize).at(-1)!;
        expect(planPlacement(after, members, { vnodes: ringSize, replicas })).toEqual(after);
      }),
      runs(80),
    );
  });
});

// --- Exhaustive search, for small clusters ---

interface Option {
  readonly names: readonly string[];
  readonly cost: number;
}

/** Returns the least total cost of one option per vnode that leaves every node within its bounds. */
function cheapest(
  rows: readonly (readonly Option[])[],
  quotasByName: ReadonlyMap<string, { least: number; most: number }>,
): number {
  const bounds = [...quotasByName];
  let reached = new Map([['', { counts: bounds.map(() => 0), cost: 0 }]]);
  for (const options of rows) {
    const further = new Map<string, { counts: number[]; cost: number }>();
    for (const { counts, cost: soFar } of reached.values()) {
      for (const { names, cost } of options) {
        const next = {
          counts: counts.map((n, at) => n + Number(names.includes(bounds[at]![0]))),
          cost: soFar + cost,
        };
        const key = next.counts.join();
        if (next.cost < (further.get(key)?.cost ?? Infinity)) further.set(key, next);
      }
    }
    reached = further;
  }
  const ends = [...reached.values()].filter(({ counts }) =>
    bounds.every(([, { least, most }], at) => counts[at]! >= least && counts[at]! <= most),
  );
  return Math.min(...ends.map(({ cost }) => cost));
}

function choose(names: readonly string[], count: number): string[][] {
  if (count === 0) return [[]];
  return names.flatMap((name, at) => choose(names.slice(at + 1), count - 1).map((rest) => [name, ...rest]));
}

function fewestMoves(result: Plan): number {
  const limits = zoneLimits(result.members, seatsOf(result));
  const zoneOf = new Map(result.members.map(({ name, zone }) => [name, zone]));
  const allowed = choose([...zoneOf.keys()], seatsOf(result)).filter((owners) => {
    const inZone = tally(owners.map((owner) => zoneOf.get(owner)!));
    return [...limits].every(([zone, limit]) => inZone(zone) <= limit);
  });
  const rows = Array.from({ length: result.vnodes }, (_, vnode) =>
    allowed.map((names) => ({
      names,
      cost: names.filter((name) => !result.before?.[vnode]?.includes(name)).length,
    })),
  );
  return cheapest(rows, quotas(result));
}

/**
 * Returns the fewest vnodes in which a remaining owner must change slots to balance the leads, given the
 * owners.
 */
function fewestSwaps(result: Plan): number {
  const rows = result.after.map((owners, vnode) => {
    const old = result.before?.[vnode]?.slice(0, owners.length) ?? [];
    const isLeadGone = !owners.some((owner) => owner === old[0]);
    return owners.map((lead) => ({
      names: [lead],
      cost: lead === old[0] || (isLeadGone && !old.includes(lead)) ? 0 : 1,
    }));
  });
  return cheapest(rows, leadQuotas(result));
}

describe('comparison with exhaustive search', { timeout: 30_000 }, () => {
  const tiny = fc.record({
    ringSize: fc.constantFrom(2, 4),
    sequence: fc.array(
      fc.record({
        members: fc.uniqueArray(
          fc.record({
            name: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
            zone: fc.constantFrom('x', 'y', 'z'),
            weight: fc.integer({ min: 1, max: 3 }),
          }),
          { selector: ({ name }) => name, minLength: 1, maxLength: 4, size: 'max' },
        ),
        replicas: fc.integer({ min: 1, max: 4 }),
      }),
      { minLength: 2, maxLength: 4 },
    ),
  });

  it("no valid placement needs fewer moves or fewer slot swaps than the planner's", async () => {
    await fc.assert(
      fc.property(tiny, ({ sequence, ringSize }) => {
        for (const step of planAll(sequence, ringSize)) {
          expect(movesOf(step)).toBe(fewestMoves(step));
          expect(swapsOf(step)).toBe(fewestSwaps(step));
        }
      }),
      runs(1000),
    );
  });
});

describe('one zone of equal nodes', { timeout: 30_000 }, () => {
  // This holds for equal nodes in these ranges. With weights, a single gap can need a second move.
  const equals = fc.record({
    nodes: fc.integer({ min: 2, max: 63 }),
    replicas: fc.integer({ min: 1, max: 5 }),
    ringSize: fc.constantFrom(16, 64, 256),
  });

  it("among equal nodes, a join moves only the new node's share", async () => {
    await fc.assert(
      fc.property(equals, ({ nodes, replicas, ringSize }) => {
        const size = { vnodes: ringSize, replicas };
        const before = planPlacement(undefined, equalNodes(nodes), size);
        const joined = plan(before, equalNodes(nodes + 1), size);
        expect(movesOf(joined)).toBe(tally(joined.after.flat())(`node-${nodes}`));
        expect(movesOf(joined)).toBeLessThanOrEqual(Math.ceil((ringSize * replicas) / (nodes + 1)));
      }),
      runs(100),
    );
  });

  it('among equal nodes, a leave moves exactly what the leaving node held', async () => {
    await fc.assert(
      fc.property(equals, fc.nat(), ({ nodes, replicas, ringSize }, pick) => {
        fc.pre(nodes > replicas);
        const size = { vnodes: ringSize, replicas };
        const before = planPlacement(undefined, equalNodes(nodes), size);
        const leaver = `node-${pick % nodes}`;
        const left = plan(
          before,
          equalNodes(nodes).filter(({ name }) => name !== leaver),
          size,
        );
        expect(movesOf(left)).toBe(tally(before.flat())(leaver));
      }),
      runs(100),
    );
  });

  it('the leads of a failed node fall evenly on the other nodes', () => {
    const placement = planPlacement(undefined, equalNodes(3), { vnodes: 256, replicas: 3 });
    for (const { name } of equalNodes(3)) {
      const successors = tally(placement.filter(([lead]) => lead === name).map(([, second]) => second!));
      for (const other of equalNodes(3)) expect(successors(other.name)).toBeLessThanOrEqual(43);
    }
  });

  it("no single node shares half of a failed node's vnodes or leads", () => {
    for (const nodes of [8, 16, 32]) {
      const placement = planPlacement(undefined, equalNodes(nodes), { vnodes: 256, replicas: 3 });
      for (const { name } of equalNodes(nodes)) {
        const held = placement.filter((owners) => owners.includes(name));
        const led = held.filter(([lead]) => lead === name);
        const others = tally(held.flat().filter((owner) => owner !== name));
        const successors = tally(led.map(([, second]) => second!));
        for (const other of equalNodes(nodes)) {
          expect(others(other.name)).toBeLessThan(held.length / 2);
          expect(successors(other.name)).toBeLessThan(led.length / 2);
        }
      }
    }
  });
});

const node = (name: string, zone: string, weight = 1): PlannedMember => ({ name, zone, weight });

function heldBy(members: readonly PlannedMember[], size: { vnodes: number; replicas: number }) {
  const held = tally(planPlacement(undefined, members, size).flat());
  return Object.fromEntries(members.map(({ name }) => [name, held(name)]));
}

describe('shares', () => {
  it('shares are proportional to weights', () => {
    const members = [node('a', 'x'), node('b', 'x'), node('c', 'x', 2), node('d', 'x', 4)];
    expect(heldBy(members, { vnodes: 64, replicas: 1 })).toEqual({ a: 8, b: 8, c: 16, d: 32 });
  });

  it("a node's share is capped at one replica per vnode, and the others take the rest by weight", () => {
    // By weight d is due 128 * 8 / 12 replicas, but there are only 64 vnodes.
    const members = [node('a', 'x'), node('b', 'x'), node('c', 'x', 2), node('d', 'x', 8)];
    expect(heldBy(members, { vnodes: 64, replicas: 2 })).toEqual({ a: 16, b: 16, c: 32, d: 64 });
  });

  it('with N zones, every zone holds one replica of each vnode whatever its size', () => {
    const members = [node('a', 'x'), node('b', 'y'), node('c', 'y'), node('d', 'z'), node('e', 'z', 3)];
    expect(heldBy(members, { vnodes: 64, replicas: 3 })).toEqual({ a: 64, b: 32, c: 32, d: 16, e: 48 });
  });

  it('with more zones than replicas, zones share by weight', () => {
    const members = [node('a', 'x'), node('b', 'y'), node('c', 'z', 2)];
    expect(heldBy(members, { vnodes: 64, replicas: 1 })).toEqual({ a: 16, b: 16, c: 32 });
  });

  it('other zones take the share of a zone with too few nodes', () => {
    // 5 owners in 2 zones would be 3 and 2, but x has a single node.
    const members = [node('a', 'x'), ...['b', 'c', 'd', 'e', 'f'].map((name) => node(name, 'y'))];
    const placement = planPlacement(undefined, members, { vnodes: 64, replicas: 5 });
    expect(placement.every((owners) => owners.includes('a'))).toBe(true);
  });
});

describe('slots', () => {
  it('a join leaves owners in their slots, except for a few leads that the new node takes over', () => {
    const size = { vnodes: 256, replicas: 3 };
    const before = planPlacement(undefined, equalNodes(5), size);
    const joined = plan(before, equalNodes(6), size);
    expect(movesOf(joined)).toBe(128);
    expect(swapsOf(joined)).toBeLessThan(10);
  });

  it('a replacement takes over the slots of the node that it replaces', () => {
    const size = { vnodes: 64, replicas: 3 };
    const members = equalNodes(6);
    const before = planPlacement(undefined, members, size);
    const replaced = members.map((member) =>
      member.name === 'node-2' ? { ...member, name: 'spare' } : member,
    );
    expect(planPlacement(before, replaced, size)).toEqual(
      before.map((owners) => owners.map((owner) => (owner === 'node-2' ? 'spare' : owner))),
    );
  });

  it('raising N adds slots after the existing ones', () => {
    const before = planPlacement(undefined, equalNodes(6), { vnodes: 64, replicas: 2 });
    const more = plan(before, equalNodes(6), { vnodes: 64, replicas: 3 });
    expect(swapsOf(more)).toBe(0);
    expect(movesOf(more)).toBe(64);
    expect(more.after.map((owners) => owners.slice(0, 2))).toEqual(before);
  });

  it('lowering N moves no replica', () => {
    const before = planPlacement(undefined, equalNodes(6), { vnodes: 64, replicas: 3 });
    const fewer = plan(before, equalNodes(6), { vnodes: 64, replicas: 2 });
    expect(movesOf(fewer)).toBe(0);
    expect(brokenGuarantees(fewer)).toEqual([]);
  });
});

describe('epoch 1', () => {
  // Nodes of two releases may found a cluster together, so a change here needs a new protocol version.
  it('the first placement of three nodes is pinned', () => {
    expect(planPlacement(undefined, equalNodes(3), { vnodes: 8, replicas: 2 })).toEqual([
      ['node-0', 'node-2'],
      ['node-1', 'node-0'],
      ['node-2', 'node-1'],
      ['node-0', 'node-1'],
      ['node-1', 'node-2'],
      ['node-2', 'node-0'],
      ['node-0', 'node-1'],
      ['node-2', 'node-0'],
    ]);
  });

  it('the first placement of weighted nodes in zones is pinned', () => {
    const members = equalNodes(11, 3).map((member, at) => ({ ...member, weight: 1 + (at % 4) }));
    const placement = planPlacement(undefined, members, { vnodes: 256, replicas: 3 });
    expect(createHash('sha256').update(JSON.stringify(placement)).digest('hex')).toBe(
      '145fb1d01819ad48ca5aa558be28a83e83660c1ef0c6b13f865965f5eacee3f2',
    );
  });
});

describe('invalid input', () => {
  const one = equalNodes(1);
  const size = { vnodes: 2, replicas: 1 };
  const weighing = (weight: number) => one.map((member) => ({ ...member, weight }));
  it.each<
    [
      string,
      OwnersByVnode | undefined,
      readonly PlannedMember[],
      { vnodes: number; replicas: number },
      string,
    ]
  >([
    ['no members', undefined, [], size, 'a placement needs a member'],
    ['a name twice', undefined, [...one, ...one], size, 'two members are called node-0'],
    ['a weight of 0', undefined, weighing(0), size, 'the weight of node-0 must be a positive integer: 0'],
    ['half a weight', undefined, weighing(1.5), size, 'the weight of node-0 must be a positive integer: 1.5'],
    ['no weight', undefined, weighing(NaN), size, 'the weight of node-0 must be a positive integer: NaN'],
    ['no vnodes', undefined, one, { ...size, vnodes: 0 }, 'vnodes must be a power of two: 0'],
    ['twelve vnodes', undefined, one, { ...size, vnodes: 12 }, 'vnodes must be a power of two: 12'],
    ['half a vnode', undefined, one, { ...size, vnodes: 0.5 }, 'vnodes must be a power of two: 0.5'],
    ['no replicas', undefined, one, { ...size, replicas: 0 }, 'replicas must be a positive integer: 0'],
    ['another ring', [['node-0']], one, size, 'the current placement has 1 vnodes, not 2'],
    ['a double owner', [['x', 'x'], []], one, size, 'vnode 0 has an owner twice: x, x'],
  ])('the planner refuses %s', (_, current, members, wanted, message) => {
    expect(() => planPlacement(current, members, wanted)).toThrow(new Error(message));
  });
});
