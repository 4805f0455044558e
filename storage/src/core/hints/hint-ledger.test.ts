import { must } from '@circlet/shared/assert.ts';
import { emptyContext } from '@circlet/shared/causality/context.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { completePart } from '@circlet/shared/causality/parts.ts';
import { decodeState, encodeState } from '@circlet/shared/causality/state-codec.ts';
import type { HintPage } from '@circlet/shared/protocol/node-node/hint.ts';
import { STATE_PART_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { beginChange, cancelChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { describe, expect, it } from 'vitest';
import { connectionOf } from '../../../testing/sqlite/connection.ts';
import { SqliteStore } from '../../sqlite/sqlite-store.ts';
import { readsOf } from '../../../testing/rows.ts';
import { HintLedger, locate, SLICE_ROWS } from './hint-ledger.ts';
import { STEADY_PASSES } from './hint-passes.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { type Copy, copyOf, DIGEST_KEY, joined, leadOf, Replica } from '../../../testing/one-key.ts';
import { diskOf, keyOf, keysOwnedBy, ownersOf, ringOf } from '../../../testing/ring.ts';
import { decodeRow, type Row, stateOf } from '../store/row.ts';
import { inTransaction } from '../../../testing/store-conformance.ts';
import type { Store } from '../store/store.ts';

const RING = ringOf(['a', 'b', 'c', 'd', 'e']);
const NO_KEY = new Uint8Array(0);

function counted(ledger: HintLedger): HintLedger {
  while (ledger.isCounting) ledger.countSlice({ rows: 100, bytes: 200_000 });
  return ledger;
}

/** A fallback reduced to its hint ledger. */
class Holder {
  readonly store: Store;
  ledger: HintLedger;
  private readonly self = new Replica('f');
  private writes = 0;

  constructor(store: Store = new MemoryStore(), ring = RING, name = 'f') {
    this.store = store;
    this.ledger = new HintLedger(name, store, ring);
  }

  row(key: FullKey): Row | undefined {
    const found = this.store.get('hints', locate(key));
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  }

  get backlogs(): readonly { readonly target: string; readonly keys: number }[] {
    return this.ledger.backlogs.map(({ target, keys }) => ({ target, keys }));
  }

  get oldestAtMs(): number | undefined {
    const ages = this.ledger.backlogs.map((backlog) => backlog.oldestAtMs);
    return ages.length === 0 ? undefined : Math.min(...ages);
  }

  /** Leads a write as a fallback for the slots in `hintSlots`. */
  take(key: FullKey, hintSlots: number, copy: Copy = copyOf(this.writes++ % 250)): Row {
    const lookup = this.store.get('hints', locate(key));
    const before = lookup.kind === 'corrupt' ? 'corrupt' : this.row(key);
    this.self.bytes = lookup.kind === 'found' ? lookup.value : undefined;
    const led = this.self.lead(leadOf(copy, emptyContext, { key }), hintSlots);
    const row = must(led.kind === 'led' ? led.row : undefined, 'the lead mints the write');
    inTransaction(this.store, () => this.ledger.put(locate(key), before, row));
    return row;
  }

  restart(ring = RING): void {
    this.ledger = counted(new HintLedger('f', this.store, ring));
  }

  adopt(ring: Ring): void {
    this.ledger.adopt(ring);
  }

  acknowledge(target: string, key: FullKey, digest: string): void {
    inTransaction(this.store, () => this.ledger.markDelivered(target, key, digest));
  }

  page(target: string, after: FullKey): readonly Omit<HintPage, 'id'>[] {
    return this.ledger.page(target, after, { rows: 2_000, bytes: 200_000 }).pages;
  }

  /** Returns all pages for a target, without acknowledging any. */
  pages(target: string): readonly Omit<HintPage, 'id'>[] {
    const all: Omit<HintPage, 'id'>[] = [];
    for (let after: FullKey = NO_KEY; ;) {
      const frames = this.page(target, after);
      all.push(...frames);
      after = must(frames.at(-1), 'a response has at least one frame').next;
      if (after.length === 0) return all;
      must(all.length < 1000 ? true : undefined, 'paging terminates');
    }
  }

  /** Returns the keys in the order in which they are sent. */
  sent(target: string): readonly FullKey[] {
    return this.pages(target).flatMap((page) => page.entries.map(({ key }) => key));
  }
}

/** A move in which g replaces a. */
const FILLING = beginChange(RING.topology, {
  kind: 'replace',
  name: 'a',
  by: { name: 'g', disk: diskOf('g'), zone: 'z', weight: 1 },
  isDead: false,
});

/** Returns a ledger's totals without the ages, which depend on the last scan. */
const sums = ({ backlogs, bytes }: HintLedger) => [
  bytes,
  backlogs.map((backlog) => ({ ...backlog, oldestAtMs: 0 })),
];

const [KEY = NO_KEY, OTHER = NO_KEY] = keysOwnedBy(RING, ['a', 'b', 'c'], 2);
const large = (n: number, bytes = 400_000) => copyOf(n, { body: new Uint8Array(bytes).fill(n) });

describe('hint targets and acknowledgements', () => {
  // @rule 5
  it('a hint targets the slots it was taken for, and is deleted once each has acknowledged it', () => {
    const holder = new Holder();
    const { digest } = holder.take(KEY, 0b011);
    expect(holder.backlogs).toEqual([
      { target: 'a', keys: 1 },
      { target: 'b', keys: 1 },
    ]);
    holder.acknowledge('b', KEY, digest);
    expect(holder.backlogs).toEqual([{ target: 'a', keys: 1 }]);
    expect(holder.row(KEY)?.hintSlots).toBe(0b001);
    holder.acknowledge('a', KEY, digest);
    expect(holder.backlogs).toEqual([]);
    expect(holder.ledger.held).toBe(0);
    expect(holder.row(KEY)).toBeUndefined();
  });

  // Rule 5: F leads w1 for A and B, and w2 for A only. A acknowledges both. With one row per target, B's row
  // would still record dot 1 as the last issued, and w3 would get dot 2 again.
  it('a fallback keeps one state for all targets of a key, so it never repeats a dot', () => {
    const holder = new Holder();
    holder.take(KEY, 0b011);
    const both = holder.take(KEY, 0b001);
    holder.acknowledge('a', KEY, both.digest);
    const third = holder.take(KEY, 0b010);
    const dots = stateOf(third).siblings.flatMap((sibling) => sibling.dots.map(({ counter }) => counter));
    expect(dots.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
    expect(holder.ledger.held).toBe(1);
    expect(third.hintSlots).toBe(0b010);
  });

  // Rule 5: A pulls state s1. Before its ack arrives, F merges w2 into the hint. The ack names s1.
  // @rule 5
  it('an ack does not deliver a hint that changed after its page was sent', () => {
    const holder = new Holder();
    const first = holder.take(KEY, 0b001);
    const second = holder.take(KEY, 0b001);
    holder.acknowledge('a', KEY, first.digest);
    expect(holder.row(KEY)?.digest).toBe(second.digest);
    expect(holder.ledger.countFor('a')).toBe(1);
    holder.acknowledge('a', KEY, second.digest);
    expect(holder.ledger.held).toBe(0);
  });

  it('a hint ledger ignores acks from other nodes, for other states, and duplicates', () => {
    const holder = new Holder();
    const { digest } = holder.take(KEY, 0b001);
    holder.take(OTHER, 0b001);
    holder.acknowledge('b', KEY, digest);
    holder.acknowledge('e', KEY, digest);
    holder.acknowledge('unknown', KEY, digest);
    holder.acknowledge('a', OTHER, digest);
    holder.acknowledge('a', keyOf('never held'), digest);
    holder.acknowledge('a', NO_KEY, digest);
    expect(holder.backlogs).toEqual([{ target: 'a', keys: 2 }]);
    holder.acknowledge('a', KEY, digest);
    holder.acknowledge('a', KEY, digest);
    expect(holder.backlogs).toEqual([{ target: 'a', keys: 1 }]);
  });

  it('a hint taken again for another slot targets both slots, and counts once for each', () => {
    const holder = new Holder();
    holder.take(KEY, 0b001);
    holder.take(KEY, 0b101);
    expect(holder.backlogs).toEqual([
      { target: 'a', keys: 1 },
      { target: 'c', keys: 1 },
    ]);
    expect(holder.ledger.held).toBe(1);
  });

  // Rule 6: A was replaced, so its hints are for the new owner of its slot.
  it('a hint follows its slot when the owners change', () => {
    const holder = new Holder();
    const { digest } = holder.take(KEY, 0b001);
    const next = ringOf(['b', 'c', 'd', 'e', 'x', 'y']);
    const heir = must(ownersOf(next, KEY)[0], 'a vnode has owners');
    expect(heir).not.toBe('a');
    holder.adopt(next);
    expect(holder.backlogs).toEqual([{ target: heir, keys: 1 }]);
    holder.acknowledge('a', KEY, digest);
    expect(holder.sent(heir)).toEqual([KEY]);
    holder.acknowledge(heir, KEY, digest);
    expect(holder.ledger.held).toBe(0);
  });
});

describe('hint pages', () => {
  it('hint pages carry only the hints for their target, in ring order', () => {
    const holder = new Holder();
    const mine = keysOwnedBy(RING, ['a'], 20);
    for (const key of mine) holder.take(key, 0b001);
    for (const key of keysOwnedBy(RING, ['b'], 20)) holder.take(key, 0b001);
    const ordered = mine.toSorted((a, b) => locate(a).prefix - locate(b).prefix);
    expect(holder.sent('a')).toEqual(ordered);
    expect(holder.sent('e').length).toBe(holder.ledger.countFor('e'));
  });

  it('a target without hints gets one empty, final page', () => {
    const holder = new Holder();
    expect(holder.page('a', NO_KEY)).toEqual([{ entries: [], more: false, next: NO_KEY }]);
    holder.take(KEY, 0b001);
    expect(holder.page('e', NO_KEY)).toEqual([{ entries: [], more: false, next: NO_KEY }]);
    expect(holder.page('unknown', NO_KEY)).toEqual([{ entries: [], more: false, next: NO_KEY }]);
  });

  it('paging resumes after the cursor even if the hint at the cursor has been delivered', () => {
    const holder = new Holder();
    const keys = keysOwnedBy(RING, ['a'], 8);
    for (const key of keys) holder.take(key, 0b001, large(1, 100_000));
    const [first] = holder.page('a', NO_KEY);
    expect(first?.entries).toHaveLength(2);
    expect(first?.next).toEqual(first?.entries[1]?.key);
    for (const { key, digest } of first?.entries ?? []) holder.acknowledge('a', key, digest);
    const [second] = holder.page('a', first?.next ?? NO_KEY);
    expect(second?.entries).toHaveLength(2);
    expect(holder.sent('a')).toHaveLength(6);
  });

  it('a page that scans many hints for other targets may be empty without being the last', () => {
    const holder = new Holder();
    const vnodeOfKey = (key: FullKey) => vnodeOf(positionOf(key), RING.vnodes);
    const keys = [...Map.groupBy(keysOwnedBy(RING, ['a'], 10_000), vnodeOfKey).values()][0] ?? [];
    const onlyOne = keys.slice(0, 1);
    for (const key of keys) holder.take(key, 0b010);
    for (const key of onlyOne) holder.take(key, 0b001);
    expect(holder.sent('a')).toEqual(onlyOne);
    expect(holder.page('a', NO_KEY)[0]?.next.length).toBeGreaterThan(0);
  });

  it('a state larger than a page is sent in parts, which merge back into the same state', () => {
    const holder = new Holder();
    for (let n = 1; n <= 6; n++) holder.take(KEY, 0b001, large(n));
    holder.take(OTHER, 0b001);
    const frames = holder.pages('a');
    const parts = frames.flatMap((page) => page.entries.filter(({ key }) => Buffer.compare(key, KEY) === 0));
    const hint = must(holder.row(KEY), 'the hint is held');
    expect(parts.map(({ part, digest }) => [part, digest])).toEqual(
      [0, 1, 2].map((part) => [part, hint.digest]),
    );
    for (const frame of frames) {
      expect(frame.entries.reduce((sum, { state, key }) => sum + state.length + key.length, 0)).toBeLessThan(
        STATE_PART_BYTES_MAX,
      );
    }
    let received = emptyState;
    for (const { state, requires } of parts) {
      const part = must(
        completePart(received, { state: decodeState(state), requires }),
        'the parts arrive in order',
      );
      received = joined(received, part);
    }
    expect(Buffer.compare(encodeState(received), hint.state)).toBe(0);
  });

  it('a multi-frame page sets "more" on every frame but the last, and the cursor only on the last', () => {
    const holder = new Holder();
    for (let n = 1; n <= 6; n++) holder.take(KEY, 0b001, large(n));
    holder.take(OTHER, 0b001, large(7));
    const frames = holder.page('a', NO_KEY);
    expect(frames.length).toBeGreaterThan(1);
    frames.forEach(({ more, next }, i) => {
      const isLast = i === frames.length - 1;
      expect(more).toEqual(!isLast);
      expect(next.length > 0 || isLast).toEqual(isLast);
    });
  });

  it('the pages for a target hold each of its hints exactly once, whatever their sizes', async () => {
    const sizes = fc.array(
      fc.record({ hintSlots: fc.integer({ min: 1, max: 7 }), bytes: fc.nat({ max: 200_000 }) }),
      { maxLength: 30 },
    );
    await fc.assert(
      fc.property(sizes, (hints) => {
        const holder = new Holder();
        hints.forEach(({ hintSlots, bytes }, i) => holder.take(keyOf(`k${i}`), hintSlots, large(i, bytes)));
        for (const target of ['a', 'b', 'c', 'd', 'e']) {
          const keys = holder.sent(target).map((key) => Buffer.from(key).toString());
          expect(new Set(keys).size).toBe(keys.length);
          expect(keys).toHaveLength(holder.ledger.countFor(target));
        }
        const total = holder.backlogs.reduce((sum, { keys }) => sum + keys, 0);
        expect(total).toBe(
          hints.reduce((sum, { hintSlots }) => sum + hintSlots.toString(2).replaceAll('0', '').length, 0),
        );
      }),
      runs(40),
    );
  });
});

it('hints that a new owner holds for other slots block a move, and hints for its own slot do not', () => {
  const [key] = keysOwnedBy(RING, ['a'], 1);
  const at = must(key, 'a owns a key');
  const own = ownersOf(RING, at).indexOf('a');
  const holds = (hintSlots: number, self: string) => {
    const holder = new Holder(new MemoryStore(), RING, self);
    holder.take(at, hintSlots);
    holder.adopt(new Ring(switchReads(FILLING), DIGEST_KEY));
    return holder.ledger.blocksMove;
  };
  // The old owner may have no room for the hint until this very move frees some.
  expect(holds(1 << own, 'g')).toBe(false);
  expect(holds(1 << ((own + 1) % 3), 'g')).toBe(true);
  expect(holds(1 << ((own + 1) % 3), 'e')).toBe(false);
});

describe('hint totals after a restart', () => {
  // @rule 20
  it('a restarted ledger recomputes all counts and the oldest age from its rows', () => {
    const holder = new Holder();
    for (const key of keysOwnedBy(RING, ['a'], 1200)) holder.take(key, 0b011);
    const before = holder.backlogs;
    holder.restart();
    expect(holder.backlogs).toEqual(before);
    expect(holder.oldestAtMs).toBe(50);
    expect(holder.ledger.held).toBe(1200);
  });

  // @rule 6
  it('the running totals equal a recount after any writes, deliveries, discards, corruption and topology changes', async () => {
    const targets = ['a', 'b', 'c', 'g'] as const;
    const later = [FILLING, switchReads(FILLING), finishChange(switchReads(FILLING))];
    const rings = [RING, ...later.map((topology) => new Ring(topology, DIGEST_KEY))];
    const step = fc.oneof(
      {
        weight: 4,
        arbitrary: fc.record({ does: fc.constant('take'), hintSlots: fc.integer({ min: 1, max: 7 }) }),
      },
      {
        weight: 2,
        arbitrary: fc.record({ does: fc.constantFrom('acknowledge', 'discard'), target: fc.nat(3) }),
      },
      fc.record({ does: fc.constantFrom('damage', 'scan', 'adopt') }),
    );
    const steps = fc.array(fc.tuple(fc.nat(4), fc.nat({ max: 300 }), step), { maxLength: 30 });
    const keys = keysOwnedBy(RING, ['a', 'b', 'c'], 5);
    const check = fc.property(steps, (all) => {
      const store = new MemoryStore();
      const holder = new Holder(store);
      let ring = RING;
      for (const [n, [i, bytes, action]] of all.entries()) {
        const key = must(keys[i], 'a key');
        const target = must(targets['target' in action ? action.target : 0], 'a target');
        if ('hintSlots' in action) holder.take(key, action.hintSlots, large(n, bytes));
        else if (action.does === 'acknowledge')
          holder.acknowledge(target, key, holder.row(key)?.digest ?? '');
        else if (action.does === 'discard') holder.ledger.discard(target, undefined, () => false);
        else if (action.does === 'damage') store.damage('hints', locate(key));
        else if (action.does === 'adopt') {
          ring = rings[rings.indexOf(ring) + 1] ?? ring;
          holder.adopt(ring);
        } else holder.ledger.scanSlice();
      }
      // A scan finds the corrupt hints.
      holder.ledger.scanSlice();
      expect(sums(holder.ledger)).toEqual(sums(new HintLedger('f', store, ring)));
    });
    await fc.assert(check, runs(200));
  });

  it('a ledger on an empty store has no backlog', () => {
    const holder = new Holder();
    expect(holder.backlogs).toEqual([]);
    expect(holder.ledger.held).toBe(0);
    expect(holder.oldestAtMs).toBeUndefined();
  });
});

/** Returns a holder that has just started, with more hints than it counts at once. */
function counting(hintSlots: number) {
  const store = new MemoryStore();
  const holder = new Holder(store);
  const keys = keysOwnedBy(RING, ['a'], 2 * SLICE_ROWS + 1);
  for (const key of keys) holder.take(key, hintSlots);
  holder.ledger = new HintLedger('f', store, RING);
  return { holder, store, keys, ledger: holder.ledger };
}

describe('counting hints in slices', () => {
  it('a start and a corrupt hint each count only one slice at once', () => {
    const { store, keys, ledger } = counting(0b001);
    expect(ledger.countFor('a')).toBe(SLICE_ROWS);
    expect(counted(ledger).countFor('a')).toBe(keys.length);
    store.damage('hints', locate(must(keys[0], 'a key')));
    for (let i = 0; i < 3; i++) ledger.scanSlice();
    expect(ledger.countFor('a')).toBe(SLICE_ROWS);
    expect(counted(ledger).countFor('a')).toBe(keys.length - 1);
  });

  it('a hint that changes during a count is counted once', () => {
    const { holder, store, keys, ledger } = counting(0b001);
    const ring = new Ring(FILLING, DIGEST_KEY);
    for (const [i, key] of keys.slice(0, 200).entries()) {
      if (i % 2 === 0) holder.take(key, 0b010, copyOf(255));
      if (i % 3 === 0) holder.acknowledge('a', key, must(holder.row(key), 'a hint').digest);
      if (i === 100) holder.adopt(ring);
      ledger.countSlice({ rows: 1, bytes: 1 });
    }
    expect(sums(counted(ledger))).toEqual(sums(counted(new HintLedger('f', store, ring))));
  });

  // @rule 10
  it('during a count, every vnode may have hints, and a move waits', () => {
    const { ledger } = counting(0b010);
    ledger.adopt(new Ring(FILLING, DIGEST_KEY));
    expect(ledger.vnodes).toHaveLength(RING.vnodes);
    expect(ledger.blocksMove).toBe(true);
    expect(counted(ledger).vnodes.length).toBeLessThan(RING.vnodes);
    expect(ledger.blocksMove).toBe(false);
  });

  it('passes during a count do not show that a target keeps up', () => {
    const { holder, ledger } = counting(0b001);
    ledger.adopt(new Ring(FILLING, DIGEST_KEY));
    for (let pass = 0; pass < STEADY_PASSES; pass++)
      for (const { key, digest } of holder.pages('g').flatMap(({ entries }) => entries))
        holder.acknowledge('g', key, digest);
    expect(counted(ledger).blocksMove).toBe(true);
  });
});

const age = (holder: Holder, key: FullKey, hintedAtMs: number) => {
  const row = holder.take(key, 0b001);
  inTransaction(holder.store, () => holder.ledger.put(locate(key), row, { ...row, hintedAtMs }));
  return row;
};

describe('hints for a moving slot (rule 10)', () => {
  const ringIn = (topology: Topology) => new Ring(topology, DIGEST_KEY);
  const [key = NO_KEY] = keysOwnedBy(RING, ['a'], 1);
  const slot = 1 << ownersOf(RING, key).indexOf('a');
  const countsOf = ({ ledger }: Holder) => ['a', 'g'].map((name) => ledger.countFor(name));

  // @rule 6
  it('a hint for a moving slot targets both of its nodes, and is deleted once both have acknowledged it', () => {
    const holder = new Holder(undefined, ringIn(FILLING));
    const { digest } = holder.take(key, slot);
    expect(countsOf(holder)).toEqual([1, 1]);
    holder.acknowledge('a', key, digest);
    expect(countsOf(holder)).toEqual([0, 1]);
    expect(holder.sent('a')).toEqual([]);
    expect(holder.sent('g')).toEqual([key]);
    // The acknowledgement survives a restart of the holder.
    holder.restart(ringIn(FILLING));
    expect(countsOf(holder)).toEqual([0, 1]);
    holder.acknowledge('g', key, digest);
    expect([...countsOf(holder), holder.ledger.held]).toEqual([0, 0, 0]);
  });

  it('a new write to a hint for a moving slot must be acknowledged by both nodes again', () => {
    const holder = new Holder(undefined, ringIn(FILLING));
    holder.acknowledge('a', key, holder.take(key, slot).digest);
    holder.take(key, slot);
    expect(countsOf(holder)).toEqual([1, 1]);
  });

  it('a hint taken before a move also targets the new node, and only the new node once the move has finished', () => {
    const holder = new Holder();
    const { digest } = holder.take(key, slot);
    holder.adopt(ringIn(FILLING));
    expect(countsOf(holder)).toEqual([1, 1]);
    holder.adopt(ringIn(finishChange(switchReads(FILLING))));
    expect(countsOf(holder)).toEqual([0, 1]);
    holder.acknowledge('g', key, digest);
    expect(holder.ledger.held).toBe(0);
  });

  it('an ack expires with its epoch, because the target may since have dropped the key', () => {
    const holder = new Holder(undefined, ringIn(FILLING));
    const { digest } = holder.take(key, slot);
    holder.acknowledge('g', key, digest);
    const without = cancelChange(FILLING);
    holder.adopt(ringIn({ ...FILLING, epoch: without.epoch + 1 }));
    expect(countsOf(holder)).toEqual([1, 1]);
    holder.acknowledge('a', key, digest);
    expect([...countsOf(holder), holder.ledger.held]).toEqual([0, 1, 1]);
  });

  // @rule 38
  it('a hint for a slot that no longer exists is deleted only when all owners have it', () => {
    const holder = new Holder();
    const { digest } = holder.take(key, 0b11000);
    inTransaction(holder.store, () => holder.ledger.scanSlice());
    for (const owner of ownersOf(RING, key)) {
      expect(holder.ledger.countFor(owner)).toBe(1);
      holder.acknowledge(owner, key, digest);
      expect(holder.ledger.countFor(owner)).toBe(0);
    }
    expect(holder.ledger.held).toBe(0);
  });

  it.each([1, 5])(
    'while N goes from 3 to %i, a hint goes once to every replica and delays the change',
    (replicas) => {
      const holder = new Holder();
      const { digest } = holder.take(key, 0b110);
      const ring = ringIn(beginChange(RING.topology, { kind: 'replicas', replicas }));
      holder.adopt(ring);
      const targets = replicas === 5 ? ['a', 'b', 'c', 'd', 'e'] : ownersOf(RING, key).toSorted();
      for (const [i, target] of targets.entries()) {
        expect(holder.backlogs).toEqual(targets.slice(i).map((name) => ({ target: name, keys: 1 })));
        expect(holder.ledger.blocksMove).toBe(true);
        holder.acknowledge(target, key, digest);
      }
      expect(holder.backlogs).toEqual([]);
      expect(holder.ledger.blocksMove).toBe(false);
    },
  );

  it('a target that comes back with another disk must acknowledge a hint again', () => {
    const holder = new Holder(undefined, ringIn(FILLING));
    holder.acknowledge('g', key, holder.take(key, slot).digest);
    const members = FILLING.members.map((member) =>
      member.name === 'g' ? { ...member, disk: 'f'.repeat(32) } : member,
    );
    holder.adopt(ringIn({ ...FILLING, epoch: FILLING.epoch + 1, members }));
    expect(countsOf(holder)).toEqual([1, 1]);
  });
});

describe('hint totals after a topology change', () => {
  // Reading a million hints takes about four seconds, and all nodes adopt a topology at the same moment.
  it('a ledger computes the backlogs for a new topology without reading any hint', () => {
    const holder = new Holder();
    const keys = keysOwnedBy(RING, ['a', 'b'], 1200);
    for (const key of keys) holder.take(key, 0b011);
    const reads = readsOf(holder.store);
    const next = ringOf(['b', 'c', 'd', 'e', 'x', 'y']);
    holder.adopt(next);
    expect(reads.mostAtOnce).toBe(0);
    expect(sums(holder.ledger)).toEqual(sums(counted(new HintLedger('f', holder.store, next))));
    expect(holder.backlogs.reduce((sum, backlog) => sum + backlog.keys, 0)).toBe(2400);
  });

  it('a ledger recounts its hints for a topology of another generation, whose vnodes differ', () => {
    const holder = new Holder();
    for (let i = 0; i < 40; i++) holder.take(keyOf(`key ${i}`), 0b001);
    const { owners, ...rest } = RING.topology;
    const halved = owners.filter((_, vnode) => vnode % 2 === 1);
    const other = new Ring({ ...rest, generation: 'incarnation-0002', owners: halved }, DIGEST_KEY);
    holder.adopt(other);
    expect(sums(holder.ledger)).toEqual(sums(new HintLedger('f', holder.store, other)));
  });
});

describe('the age of the oldest hint', () => {
  it('the age of the oldest hint is known at start, refreshed by a complete scan, and undefined without hints', () => {
    const holder = new Holder();
    const keys = keysOwnedBy(RING, ['a'], 700);
    const rows = keys.map((key, i) => age(holder, key, 1000 - i));
    holder.restart();
    expect(holder.oldestAtMs).toBe(301);
    holder.acknowledge('a', must(keys.at(-1), 'a key'), must(rows.at(-1), 'a row').digest);
    holder.ledger.scanSlice();
    expect(holder.oldestAtMs).toBe(301);
    holder.ledger.scanSlice();
    expect(holder.oldestAtMs).toBe(302);
    keys.forEach((key, i) => holder.acknowledge('a', key, must(rows[i], 'a row').digest));
    expect(holder.ledger.held).toBe(0);
    expect(holder.oldestAtMs).toBeUndefined();
  });

  it('the age of the oldest hint is correct when large hints spread a scan over many slices', () => {
    const holder = new Holder();
    const keys = keysOwnedBy(RING, ['a'], 60).toSorted((a, b) => locate(a).prefix - locate(b).prefix);
    const rows = keys.map((key) => holder.take(key, 0b001, large(1, 100_000)));
    const oldest = must(rows[50], 'a row');
    const at = locate(must(keys[50], 'a key'));
    inTransaction(holder.store, () => holder.ledger.put(at, oldest, { ...oldest, hintedAtMs: 1 }));
    holder.restart();
    const reads = readsOf(holder.store);
    for (let call = 0; call < 6; call++) holder.ledger.scanSlice();
    expect(holder.oldestAtMs).toBe(1);
    holder.page('a', NO_KEY);
    expect(reads.mostAtOnce).toBeLessThan(1_200_000);
  });
});

/** Corrupts some hints in SQLite, the engine that cannot report the key of a corrupt row. */
const withCorruptHints = (count: number, which: readonly number[], restarts = true) => {
  const store = new SqliteStore({ path: ':memory:', cacheKiB: 1024 });
  const holder = new Holder(store);
  const keys = keysOwnedBy(RING, ['a'], count).toSorted((a, b) => locate(a).prefix - locate(b).prefix);
  for (const key of keys) holder.take(key, 0b001, large(1, 30_000));
  for (const i of which) {
    connectionOf(store)
      .prepare("UPDATE hints SET d = x'00' WHERE h = ?")
      .run(locate(must(keys[i], 'a key')).prefix);
  }
  if (restarts) holder.restart();
  return { holder, keys };
};

describe('corrupt hints', () => {
  it('a scan deletes a corrupt hint, whose targets are unknown, and reports it once', () => {
    const { holder } = withCorruptHints(5, [1, 3]);
    expect(holder.ledger.held).toBe(5);
    expect(holder.ledger.countFor('a')).toBe(3);
    expect(holder.sent('a')).toHaveLength(3);
    expect(holder.ledger.scanSlice()).toBe(2);
    expect(holder.ledger.held).toBe(3);
    expect(holder.ledger.countFor('a')).toBe(3);
    holder.restart();
    expect(holder.ledger.scanSlice()).toBe(0);
    expect(holder.ledger.held).toBe(3);
  });

  it('a hint corrupted while its holder runs is found by the next scan, reported once, and no longer offered', () => {
    const { holder } = withCorruptHints(5, [1, 3], false);
    expect(holder.ledger.countFor('a')).toBe(5);
    expect(holder.ledger.scanSlice()).toBe(2);
    expect(holder.ledger.held).toBe(3);
    expect(holder.ledger.countFor('a')).toBe(3);
    expect(holder.ledger.scanSlice()).toBe(0);
  });

  // Each page holds 8 states. A page that ended on the corrupt row would have no cursor, and so would look
  // like the last.
  it('a corrupt hint at a page boundary does not end the paging early', () => {
    for (let i = 0; i < 20; i++) {
      const { holder, keys } = withCorruptHints(20, [i]);
      expect(holder.sent('a')).toEqual(keys.filter((_, k) => k !== i));
    }
  });

  it('an ack does not delete a corrupt hint', () => {
    const { holder, keys } = withCorruptHints(1, [0]);
    holder.acknowledge('a', must(keys[0], 'a key'), '0'.repeat(16));
    expect(holder.ledger.held).toBe(1);
  });
});
