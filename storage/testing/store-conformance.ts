import { must } from '@circlet/shared/assert.ts';
import { runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import {
  type Entry,
  justBefore,
  type ScanLimits,
  type Locator,
  LOG_BLOCK_BYTES,
  type Store,
  type Table,
} from '../src/core/store/store.ts';
import { rowsAt } from '../src/core/transfer/positions.ts';

/** A storage engine under test. Every engine must pass the suite in {@link conforms}. */
export interface Engine {
  /** Creates an empty store. */
  readonly create: () => Store;
  /** Corrupts a stored entry. */
  readonly damage: (store: Store, table: Table, at: Locator) => void;
  /** Closes the store and reopens its files; absent for an engine that keeps nothing across a restart. */
  readonly reopen?: (store: Store) => Store;
}

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** `place` stands for the key's ring position: a store assumes nothing about how the two are related. */
export function at(place: number, name = `key ${place}`): Locator {
  return { prefix: place, key: bytes(name) };
}

export function inTransaction<T>(store: Store, work: () => T): T {
  store.begin();
  const result = work();
  store.commit();
  return result;
}

export function put(store: Store, table: Table, where: Locator, value: string): void {
  inTransaction(store, () => store.put(table, where, bytes(value)));
}

/** Returns the value as text, or `absent` or `corrupt`. */
export function got(store: Store, table: Table, where: Locator): string {
  const found = store.get(table, where);
  return found.kind === 'found' ? new TextDecoder().decode(found.value) : found.kind;
}

/** Returns all entries as `prefix key=value`, reading them in pages of `limit`. */
export function everything(store: Store, table: Table, limit: number): readonly string[] {
  const all: string[] = [];
  for (let page = store.scan(table, undefined, limit); ; page = store.scan(table, page.at(-1)?.at, limit)) {
    expect(page.length).toBeLessThanOrEqual(limit);
    all.push(...page.map(format));
    if (page.length === 0) return all;
  }
}

const text = (raw: Uint8Array): string => Buffer.from(raw).toString('latin1');

function format(entry: Entry): string {
  const value = entry.kind === 'found' ? text(entry.value) : 'corrupt';
  return `${entry.at.prefix} ${text(entry.at.key)}=${value}`;
}

const LAST = 2 ** 52 - 1;
const BIG = new Uint8Array(1024 * 1024).map((_, i) => (i * 7) % 251);

export function conforms(engine: Engine): void {
  let open: Store[] = [];
  const { damage } = engine;
  const create = (): Store => {
    const store = engine.create();
    open.push(store);
    return store;
  };

  afterEach(() => {
    for (const store of open) store.close();
    open = [];
  });

  describe.each<Table>(['rows', 'hints'])('in the table %s', (table) => {
    it('a store reports a key that was never put as absent', () => {
      const store = create();
      expect(store.get(table, at(5))).toEqual({ kind: 'absent' });
      expect(store.scan(table, undefined, 10)).toEqual([]);
      expect(store.count(table)).toBe(0);
    });

    it('a store returns the last value put for a key, and reports a deleted key as absent', () => {
      const store = create();
      put(store, table, at(5), 'one');
      expect(got(store, table, at(5))).toBe('one');
      put(store, table, at(5), 'two, and longer');
      expect(got(store, table, at(5))).toBe('two, and longer');
      expect(store.count(table)).toBe(1);
      inTransaction(store, () => store.delete(table, at(5)));
      expect(got(store, table, at(5))).toBe('absent');
      expect(store.count(table)).toBe(0);
    });

    it('a store reports the size of an entry only if it is above the limit', () => {
      const store = create();
      inTransaction(store, () => store.put(table, at(1), BIG));
      put(store, table, at(2), 'small');
      expect(store.sizeAbove(table, at(1), 1_000)).toBeGreaterThanOrEqual(BIG.length);
      expect(store.sizeAbove(table, at(1), 1_000)).toBeLessThan(BIG.length + 1_000);
      expect(store.sizeAbove(table, at(1), 2 * BIG.length)).toBeUndefined();
      expect(store.sizeAbove(table, at(3), 1_000)).toBeUndefined();
      expect(store.sizeAbove(table, at(2), 1_000)).toBeUndefined();
      expect(got(store, table, at(2))).toBe('small');
    });

    it('deleting an absent key changes nothing', () => {
      const store = create();
      put(store, table, at(5, 'a'), 'kept');
      inTransaction(store, () => {
        store.delete(table, at(6));
        store.delete(table, at(5, 'b'));
      });
      expect(everything(store, table, 10)).toEqual(['5 a=kept']);
      expect(store.count(table)).toBe(1);
    });

    it('a store keeps keys with the same prefix apart', () => {
      const store = create();
      for (const name of ['b', 'a', 'c', 'ab']) put(store, table, at(9, name), `value of ${name}`);
      expect(store.count(table)).toBe(4);
      expect(got(store, table, at(9, 'ab'))).toBe('value of ab');
      expect(got(store, table, at(9, 'aa'))).toBe('absent');
      put(store, table, at(9, 'a'), 'changed');
      inTransaction(store, () => store.delete(table, at(9, 'b')));
      expect(everything(store, table, 10)).toEqual(['9 a=changed', '9 ab=value of ab', '9 c=value of c']);
      expect(store.count(table)).toBe(3);
      for (const name of ['a', 'ab', 'c']) inTransaction(store, () => store.delete(table, at(9, name)));
      expect(store.count(table)).toBe(0);
      expect(everything(store, table, 10)).toEqual([]);
    });

    it('a scan is ordered by prefix, then by the bytes of the key', () => {
      const store = create();
      const places = [at(LAST, 'z'), at(0, 'first'), at(7, '\u{e9}'), at(7, 'e'), at(2 ** 51), at(7, 'ee')];
      for (const where of places) put(store, table, where, '');
      const keys = everything(store, table, 100).map((line) => line.split(' ')[0]);
      expect(keys).toEqual(['0', '7', '7', '7', String(2 ** 51), String(LAST)]);
      const inSeven = store
        .scan(table, at(0, 'first'), 3)
        .map((entry) => Buffer.from(entry.at.key).toString());
      expect(inSeven).toEqual(['e', 'ee', '\u{e9}']);
    });

    it.each([1, 2, 3, 100])('a scan in pages of %i returns the same entries as one large page', (limit) => {
      const store = create();
      for (let i = 0; i < 9; i++) put(store, table, at(Math.floor(i / 3), `k${i}`), `v${i}`);
      expect(everything(store, table, limit)).toEqual(everything(store, table, 1000));
    });

    it('a scan starts after its cursor, whether or not that key exists', () => {
      const store = create();
      for (const where of [at(3, 'a'), at(3, 'c'), at(5, 'a')]) put(store, table, where, 'v');
      const behind = (cursor: Locator) => store.scan(table, cursor, 10).map(format);
      expect(behind(at(3, 'b'))).toEqual(['3 c=v', '5 a=v']);
      expect(behind(at(3, 'c'))).toEqual(['5 a=v']);
      expect(behind(at(4, 'zzz'))).toEqual(['5 a=v']);
      expect(behind(at(5, 'a'))).toEqual([]);
    });

    it('a scan excludes its end prefix, and includes the prefix passed to justBefore', () => {
      const store = create();
      for (const prefix of [0, 3, 4, 5, LAST]) put(store, table, at(prefix, 'k'), 'v');
      const within = (first: number, end: number) =>
        store.scan(table, justBefore(first), 10, end).map((entry) => entry.at.prefix);
      expect(within(3, 5)).toEqual([3, 4]);
      expect(within(0, 1)).toEqual([0]);
      expect(within(5, LAST + 1)).toEqual([5, LAST]);
      expect(within(6, LAST)).toEqual([]);
    });

    it('a limited scan ends with the entry that reaches a limit, and returns at least one entry', () => {
      const store = create();
      const sizes = [3, 0, 5, 4, 1];
      // Some keys share a prefix.
      sizes.forEach((size, i) => put(store, table, at(Math.floor(i / 2), `k${i}`), 'v'.repeat(size)));
      const read = (entries: number, most: number, end = LAST) => {
        const part = store.scanWithin(table, undefined, { entries, bytes: most, end });
        return [part.entries.length, part.isAll];
      };
      expect([1, 3, 4, 8, 9, 12, 13, 14].map((most) => read(100, most))).toEqual([
        [1, false],
        [1, false],
        [3, false],
        [3, false],
        [4, false],
        [4, false],
        [5, false],
        [5, true],
      ]);
      expect([1, 4, 5, 6].map((entries) => read(entries, 100))).toEqual([
        [1, false],
        [4, false],
        [5, false],
        [5, true],
      ]);
      expect(read(100, 100, 1)).toEqual([2, true]);
      expect(read(100, 3, 1)).toEqual([1, false]);
      expect(read(100, 100, 0)).toEqual([0, true]);
    });

    it('a scan that stopped at a limit does not block writes in the same transaction', () => {
      const store = create();
      for (let i = 0; i < 9; i++) put(store, table, at(i), `v${i}`);
      store.begin();
      for (let i = 0; i < 9; i++) {
        const [first] = store.scanWithin(table, i === 0 ? undefined : at(i - 1), {
          entries: 9,
          bytes: 1,
        }).entries;
        store.put(table, must(first, 'a row').at, bytes(`w${i}`));
      }
      store.commit();
      expect(everything(store, table, 4)).toEqual(Array.from({ length: 9 }, (_, i) => `${i} key ${i}=w${i}`));
    });

    it('a paged scan skips the entries deleted between its pages, and no others', () => {
      const store = create();
      for (let i = 0; i < 8; i++) put(store, table, at(i), `v${i}`);
      const first = store.scan(table, undefined, 3);
      inTransaction(store, () => [0, 2, 4].forEach((i) => store.delete(table, at(i))));
      const rest = store.scan(table, first.at(-1)?.at, 100);
      expect(rest.map(format)).toEqual([3, 5, 6, 7].map((i) => `${i} key ${i}=v${i}`));
    });

    it('a store returns arbitrary bytes unchanged, including an empty value and a mebibyte', () => {
      const store = create();
      const every = Uint8Array.from({ length: 256 }, (_, i) => i);
      const places = [
        { where: at(1), value: new Uint8Array(0) },
        { where: { prefix: 2, key: every }, value: every },
        { where: at(3), value: BIG },
        // Two values under one prefix that together exceed any page size of the engine.
        { where: at(3, 'beside it'), value: BIG.toReversed() },
      ];
      for (const { where, value } of places) inTransaction(store, () => store.put(table, where, value));
      for (const { where, value } of places) {
        const found = store.get(table, where);
        expect(found.kind === 'found' && Buffer.compare(found.value, value)).toBe(0);
      }
    });

    it('a value that shrinks and grows leaves nothing of its earlier sizes', () => {
      const store = create();
      const others: string[] = [];
      // First alone at its prefix, and then beside a key that arrives while the value is large.
      for (const neighbour of ['ab', 'ac']) {
        for (const size of [5_000, 2_039, 2_040, 0, 4_079, 10, 70_000]) {
          const value = 'abcdefg'.repeat(size).slice(0, size);
          put(store, table, at(1, 'a'), value);
          expect(got(store, table, at(1, 'a'))).toBe(value);
          expect(everything(store, table, 1)).toEqual([`1 a=${value}`, ...others]);
        }
        const large = got(store, table, at(1, 'a'));
        put(store, table, at(1, neighbour), 'beside it');
        others.push(`1 ${neighbour}=beside it`);
        expect(got(store, table, at(1, 'a'))).toBe(large);
      }
    });

    it('a stored entry does not change when the caller overwrites its buffer', () => {
      const store = create();
      const key = bytes('key');
      const value = bytes('value');
      inTransaction(store, () => store.put(table, { prefix: 1, key }, value));
      key.fill(0);
      value.fill(0);
      expect(everything(store, table, 10)).toEqual(['1 key=value']);
    });

    it('a corrupt entry counts towards the entry limit of a scan, but not towards its byte limit', () => {
      const store = create();
      for (const i of [1, 2, 3]) put(store, table, at(i), 'value');
      damage(store, table, at(1));
      const limits = [
        { entries: 3, bytes: 5 },
        { entries: 1, bytes: 5 },
        { entries: 4, bytes: 11 },
      ];
      const parts = limits.map((each) => store.scanWithin(table, undefined, each));
      expect(parts.map(({ entries, isAll }) => [entries.map(({ kind }) => kind), isAll])).toEqual([
        [['corrupt', 'found'], false],
        [['corrupt'], false],
        [['corrupt', 'found', 'found'], true],
      ]);
    });

    it('a get and a scan report a corrupt entry as corrupt, never as absent', () => {
      const store = create();
      for (const i of [1, 2, 3]) put(store, table, at(i), `v${i}`);
      damage(store, table, at(2));
      expect(got(store, table, at(2))).toBe('corrupt');
      expect([1, 3].map((i) => got(store, table, at(i)))).toEqual(['v1', 'v3']);
      const kinds = store.scan(table, undefined, 10).map((entry) => `${entry.at.prefix} ${entry.kind}`);
      expect(kinds).toEqual(['1 found', '2 corrupt', '3 found']);
      expect(store.count(table)).toBe(3);
      // One at a time, so that the corrupt entry is a cursor too.
      expect(everything(store, table, 1)).toHaveLength(3);
    });

    it('a put replaces a corrupt entry, and a delete removes it', () => {
      const store = create();
      for (const i of [1, 2]) {
        put(store, table, at(i), 'lost');
        damage(store, table, at(i));
      }
      put(store, table, at(1), 'new');
      expect(got(store, table, at(1))).toBe('new');
      expect(store.count(table)).toBe(2);
      inTransaction(store, () => store.delete(table, at(2)));
      expect(everything(store, table, 10)).toEqual(['1 key 1=new']);
      expect(store.count(table)).toBe(1);
    });
  });

  it('the rows and hints tables are independent', () => {
    const store = create();
    put(store, 'rows', at(1), 'row');
    put(store, 'hints', at(1), 'hint');
    inTransaction(store, () => store.delete('rows', at(1)));
    expect(got(store, 'rows', at(1))).toBe('absent');
    expect(got(store, 'hints', at(1))).toBe('hint');
    expect(store.count('rows')).toBe(0);
    expect(store.count('hints')).toBe(1);
  });

  it('a scan of keys has the same bounds in both directions, and its limit cuts the far end', () => {
    const store = create();
    const keys = (from: string, end: string, limit: number, reverse: boolean) =>
      store.scanKeys(bytes(from), bytes(end), limit, reverse).map(({ key }) => text(key));
    expect(keys('a', 'z', 9, true)).toEqual([]);
    ['c', 'a', 'd', 'bb', 'b'].forEach((key, i) => put(store, 'rows', at(i, key), 'v'));
    put(store, 'hints', at(9, 'ba'), 'v');
    expect(keys('b', 'd', 9, false)).toEqual(['b', 'bb', 'c']);
    expect(keys('b', 'd', 2, false)).toEqual(['b', 'bb']);
    expect(keys('b', 'd', 9, true)).toEqual(['c', 'bb', 'b']);
    expect(keys('b', 'd', 2, true)).toEqual(['c', 'bb']);
    expect(keys('0', 'z', 1, true)).toEqual(['d']);
    expect(keys('0', 'a', 9, true)).toEqual([]);
    expect(keys('c', 'c', 9, true)).toEqual([]);
  });

  it('metadata is empty at first, and keeps the last bytes written under each name', () => {
    const store = create();
    expect(store.readMeta('topology')).toBeUndefined();
    inTransaction(store, () => store.writeMeta('topology', bytes('one')));
    inTransaction(store, () => store.writeMeta('topology', bytes('two')));
    inTransaction(store, () => store.writeMeta('sorted', bytes('')));
    expect(store.readMeta('topology')).toEqual(bytes('two'));
    expect(store.readMeta('sorted')).toEqual(bytes(''));
    expect(store.readMeta('other')).toBeUndefined();
    expect(store.readDerived('topology')).toEqual(bytes('two'));
    expect(store.readDerived('other')).toBeUndefined();
  });

  it('a store reports its size, which shrinks after a delete, and a disk id of 32 hexadecimal digits', () => {
    const store = create();
    expect(store.disk).toMatch(/^[0-9a-f]{32}$/);
    const before = store.bytes();
    inTransaction(store, () => store.put('rows', at(1), BIG));
    expect(store.bytes() - before).toBeGreaterThanOrEqual(BIG.length);
    inTransaction(store, () => store.delete('rows', at(1)));
    expect(store.bytes() - before).toBeLessThan(BIG.length / 2);
  });

  it('a transaction reads its own writes', () => {
    const store = create();
    put(store, 'rows', at(1), 'before');
    store.begin();
    store.put('rows', at(1), bytes('after'));
    store.put('rows', at(2), bytes('new'));
    store.writeMeta('folded', bytes('meta'));
    expect(everything(store, 'rows', 10)).toEqual(['1 key 1=after', '2 key 2=new']);
    expect(store.count('rows')).toBe(2);
    expect(store.readMeta('folded')).toEqual(bytes('meta'));
    store.delete('rows', at(1));
    expect(got(store, 'rows', at(1))).toBe('absent');
    store.commit();
    expect(everything(store, 'rows', 10)).toEqual(['2 key 2=new']);
  });

  it('a rollback undoes rows, hints, counts and metadata', () => {
    const store = create();
    put(store, 'rows', at(1, 'a'), 'a');
    put(store, 'rows', at(1, 'b'), 'b');
    put(store, 'hints', at(2), 'hint');
    inTransaction(store, () => store.writeMeta('folded', bytes('old')));
    store.begin();
    store.put('rows', at(1, 'a'), bytes('changed'));
    store.put('rows', at(1, 'c'), bytes('added'));
    store.delete('rows', at(1, 'b'));
    store.put('rows', at(7), bytes('elsewhere'));
    store.delete('hints', at(2));
    store.writeMeta('folded', bytes('new'));
    store.writeMeta('called', bytes('new'));
    store.rollback();
    expect(everything(store, 'rows', 10)).toEqual(['1 a=a', '1 b=b']);
    expect(everything(store, 'hints', 10)).toEqual(['2 key 2=hint']);
    expect(store.count('rows')).toBe(2);
    expect(store.count('hints')).toBe(1);
    expect(store.readMeta('folded')).toEqual(bytes('old'));
    expect(store.readMeta('called')).toBeUndefined();
  });

  it('a rollback undoes writes that the transaction has read back, and later writes start from the old contents', () => {
    const store = create();
    put(store, 'rows', at(1, 'a'), 'kept');
    store.begin();
    store.put('rows', at(1, 'a'), bytes('undone'));
    store.put('rows', at(1, 'b'), bytes('undone too'));
    expect(store.get('rows', at(1, 'b'))).toEqual({ kind: 'found', value: bytes('undone too') });
    store.rollback();
    expect(store.get('rows', at(1, 'b'))).toEqual({ kind: 'absent' });
    expect(store.get('rows', at(1, 'a'))).toEqual({ kind: 'found', value: bytes('kept') });
    put(store, 'rows', at(1, 'c'), 'new');
    expect(everything(store, 'rows', 10)).toEqual(['1 a=kept', '1 c=new']);
  });

  it('a rollback undoes only its own transaction, and the next transaction works', () => {
    const store = create();
    put(store, 'rows', at(1), 'kept');
    store.begin();
    store.put('rows', at(2), bytes('undone'));
    store.rollback();
    put(store, 'rows', at(3), 'kept too');
    store.begin();
    store.rollback();
    expect(everything(store, 'rows', 10)).toEqual(['1 key 1=kept', '3 key 3=kept too']);
    expect(store.count('rows')).toBe(2);
  });

  it('the index of intents follows commits and rollbacks, also that of its first entry', () => {
    const store = create();
    store.begin();
    store.indexIntent(at(1), true);
    store.rollback();
    expect(store.indexedIntents()).toEqual([]);
    for (const place of [2, 3, 3]) inTransaction(store, () => store.indexIntent(at(place), true));
    inTransaction(store, () => store.indexIntent(at(3), false));
    expect(store.indexedIntents()).toEqual([at(2).key]);
  });

  it('the blocks of the redo log follow commits and rollbacks, also that of the first block', () => {
    const store = create();
    store.begin();
    store.writeLog(0, () => bytes('never committed'));
    store.rollback();
    expect(store.readLog()).toEqual([]);
    const full = new Uint8Array(LOG_BLOCK_BYTES).fill(7);
    inTransaction(store, () =>
      [full, full, full].forEach((block, index) => store.writeLog(index, () => block)),
    );
    inTransaction(store, () => ['a', 'ab'].forEach((each) => store.writeLog(1, () => bytes(each))));
    expect(store.readLog()).toEqual([full, bytes('ab'), full]);
  });

  it('a transaction without writes commits', () => {
    const store = create();
    expect(() => inTransaction(store, () => store.get('rows', at(1)))).not.toThrow();
  });

  it('a store behaves like a sorted map under any sequence of operations', async () => {
    await fc.assert(
      fc.property(transactions, (plan) => {
        const store = engine.create();
        let model = new Map<string, string>();
        for (const { steps, commits } of plan) {
          const before = new Map(model);
          store.begin();
          for (const step of steps) expect(perform(store, model, step)).toEqual(predicted(model, step));
          if (commits) store.commit();
          else store.rollback();
          if (!commits) model = before;
          expect(everything(store, 'rows', 3)).toEqual(sorted(model));
          expect(PLACES.flatMap((prefix) => rowsAt(store, prefix)).map(format)).toEqual(sorted(model));
          expect(store.count('rows')).toBe(model.size);
        }
        store.close();
      }),
      runs(60),
    );
  });

  if (engine.reopen === undefined) return;
  it('committed writes survive a restart, and uncommitted writes do not', () => {
    let store = engine.create();
    const { disk } = store;
    put(store, 'rows', at(1, 'a'), 'one');
    put(store, 'rows', at(2), 'two');
    put(store, 'hints', at(3), 'hint');
    inTransaction(store, () => store.put('rows', at(4), BIG));
    inTransaction(store, () => store.writeMeta('folded', bytes('meta')));
    inTransaction(store, () => store.delete('rows', at(2)));
    inTransaction(store, () => store.indexIntent(at(4), true));
    store.begin();
    store.put('rows', at(5), bytes('never committed'));
    store.rollback();
    store = engine.reopen?.(store) ?? store;
    open.push(store);
    expect(store.disk).toBe(disk);
    expect(store.scan('rows', undefined, 10).map((entry) => entry.at.prefix)).toEqual([1, 4]);
    expect(store.indexedIntents()).toEqual([at(4).key]);
    expect(got(store, 'hints', at(3))).toBe('hint');
    expect(store.count('rows')).toBe(2);
    expect(store.count('hints')).toBe(1);
    expect(store.readMeta('folded')).toEqual(bytes('meta'));
  });
}

type StoreOperation =
  | { readonly kind: 'put'; readonly place: number; readonly name: string }
  | { readonly kind: 'delete'; readonly place: number; readonly name: string }
  | { readonly kind: 'get'; readonly place: number; readonly name: string }
  | { readonly kind: 'scan'; readonly place: number; readonly name: string; readonly limit: number }
  | { readonly kind: 'within'; readonly place: number; readonly name: string; readonly limits: ScanLimits };

const PLACES = [0, 1, 2, 3, LAST];
const place = fc.constantFrom(...PLACES);
const name = fc.constantFrom('a', 'b', 'c', 'd');
const step: fc.Arbitrary<StoreOperation> = fc.oneof(
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('put' as const), place, name }) },
  fc.record({ kind: fc.constant('delete' as const), place, name }),
  fc.record({ kind: fc.constant('get' as const), place, name }),
  fc.record({ kind: fc.constant('scan' as const), place, name, limit: fc.integer({ min: 1, max: 6 }) }),
  fc.record({
    kind: fc.constant('within' as const),
    place,
    name,
    limits: fc.record({
      entries: fc.integer({ min: 1, max: 6 }),
      bytes: fc.integer({ min: 1, max: 20 }),
      end: place,
    }),
  }),
);
const transactions = fc.array(
  fc.record({ steps: fc.array(step, { maxLength: 12 }), commits: fc.boolean() }),
  {
    maxLength: 8,
  },
);

let puts = 0;

/** Applies an operation to the store and the model. Returns what a read sees. */
function perform(store: Store, model: Map<string, string>, operation: StoreOperation): unknown {
  const where = at(operation.place, operation.name);
  const line = `${operation.place} ${operation.name}`;
  if (operation.kind === 'get') return got(store, 'rows', where);
  if (operation.kind === 'scan') return store.scan('rows', where, operation.limit).map(format);
  if (operation.kind === 'within') {
    const { entries, isAll } = store.scanWithin('rows', where, operation.limits);
    return { entries: entries.map(format), isAll };
  }
  if (operation.kind === 'put') {
    const value = `v${puts++}`;
    store.put('rows', where, bytes(value));
    model.set(line, value);
  } else {
    store.delete('rows', where);
    model.delete(line);
  }
  return undefined;
}

function predicted(model: ReadonlyMap<string, string>, operation: StoreOperation): unknown {
  const line = `${operation.place} ${operation.name}`;
  if (operation.kind === 'get') return model.get(line) ?? 'absent';
  if (operation.kind !== 'scan' && operation.kind !== 'within') return undefined;
  const behind = sorted(model).filter(
    (other) => compare(other, `${line}=`) > 0 && !other.startsWith(`${line}=`),
  );
  return operation.kind === 'scan' ? behind.slice(0, operation.limit) : applyLimits(behind, operation.limits);
}

function applyLimits(
  lines: readonly string[],
  { entries: limit, bytes: most, end = LAST }: ScanLimits,
): unknown {
  const before = lines.filter((line) => Number.parseInt(line, 10) < end);
  const sizes = before.map((line) => line.length - line.indexOf('=') - 1);
  const isReached = (count: number) =>
    count >= limit || sizes.slice(0, count).reduce((sum, size) => sum + size, 0) >= most;
  const full = before.findIndex((_, i) => isReached(i + 1));
  return full < 0 ? { entries: before, isAll: true } : { entries: before.slice(0, full + 1), isAll: false };
}

function sorted(model: ReadonlyMap<string, string>): readonly string[] {
  return [...model].map(([line, value]) => `${line}=${value}`).toSorted(compare);
}

function compare(a: string, b: string): number {
  const places = Number.parseInt(a, 10) - Number.parseInt(b, 10);
  return places !== 0 ? places : a < b ? -1 : 1;
}
