import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { connectionOf } from '../../../testing/sqlite/connection.ts';
import { at, bytes, got, inTransaction, put } from '../../../testing/store-conformance.ts';
import { MemoryStore } from '../../core/store/memory-store.ts';
import { type Entry, type Locator, RING_END, type Store } from '../../core/store/store.ts';
import { isDiskFull, StoreDamaged } from '../errors.ts';
import { SqliteStore } from '../sqlite-store.ts';
import { pragma } from '../store-format.ts';
import { ARCS } from './journal-index.ts';
import { type JournalPolicy, SizeBasedPolicy } from './journal-policy.ts';

const MIB = 1024 * 1024;
const root = temporaryFolder();
let directories = 0;
const freshDirectory = () => join(root, String(directories++));
const fileIn = (directory: string) => join(directory, 'store.sqlite');

/** Journals every write, and never drains. */
const ALWAYS: JournalPolicy = { accepts: () => true, sweepBytes: Number.POSITIVE_INFINITY };

/** A store on a disk, which can be restarted. */
class Node {
  directory = freshDirectory();
  store: SqliteStore;
  private readonly policy: JournalPolicy | undefined;

  constructor(policy?: JournalPolicy) {
    this.policy = policy;
    this.store = this.open();
  }

  /** Continues on a copy of the files as they are, as if the process had been killed. */
  crash(): void {
    const copy = freshDirectory();
    cpSync(this.directory, copy, { recursive: true });
    this.store.close();
    this.directory = copy;
    this.store = this.open();
  }

  restart(): void {
    this.store.close();
    this.store = this.open();
  }

  query(sql: string): unknown {
    return Object.values(connectionOf(this.store).prepare(sql).get() ?? {})[0];
  }

  private open(): SqliteStore {
    const { policy } = this;
    return new SqliteStore({
      path: fileIn(this.directory),
      cacheKiB: 1024,
      ...(policy && { journalPolicy: policy }),
    });
  }
}

function scattered(count: number, seed = 1): readonly Locator[] {
  const random = new Prng(seed).next;
  return Array.from({ length: count }, (_, i) => at(Math.floor(random() * RING_END), `key ${i}`));
}

function putAll(store: Store, locators: readonly Locator[], value: Uint8Array): void {
  inTransaction(store, () => locators.forEach((locator) => store.put('rows', locator, value)));
}

const textOf = (entries: readonly Entry[]) =>
  entries.map(
    (entry) => `${entry.at.prefix} ${entry.kind === 'found' ? Buffer.from(entry.value).toString() : '?'}`,
  );

describe('a store with a journal', () => {
  it.each(seeds(3))(
    'agrees with the memory store through rollbacks, crashes and restarts (seed %i)',
    (seed) => {
      const random = new Prng(seed).next;
      const pick = <T>(from: readonly T[]) => must(from[Math.floor(random() * from.length)], 'an element');
      // A sweep takes about 250 writes, so slots are reused many times.
      const node = new Node({ accepts: () => random() < 0.85, sweepBytes: ARCS * 100 });
      const model = new MemoryStore();
      const edges = [0, RING_END / ARCS - 1, RING_END / ARCS, RING_END - 1].map((prefix) => at(prefix));
      const locators = [...scattered(150, seed), ...edges];
      for (let group = 0; group < 400; group++) {
        const stores = [node.store, model];
        for (const store of stores) store.begin();
        for (let writes = random() * 25; writes > 0; writes--) {
          const locator = pick(locators);
          const value =
            random() < 0.15 ? undefined : bytes(`${group} `.repeat(pick([1, 40, 90, 200, 1_500])));
          for (const store of stores) {
            if (value === undefined) store.delete('rows', locator);
            else store.put('rows', locator, value);
          }
          const read = pick(locators);
          expect(got(node.store, 'rows', read)).toBe(got(model, 'rows', read));
        }
        const end = random() < 0.2 ? 'rollback' : 'commit';
        for (const store of stores) store[end]();
        if (random() < 0.06) node.crash();
        else if (random() < 0.01) node.restart();
        const range = [
          random() < 0.5 ? undefined : pick(locators),
          pick([1, 7, 500]),
          pick(locators).prefix + 1,
        ] as const;
        expect(textOf(node.store.scan('rows', ...range))).toEqual(textOf(model.scan('rows', ...range)));
        expect(node.store.count('rows')).toBe(model.count('rows'));
      }
      node.store.close();
    },
  );

  it('keeps the journal at the length of one sweep', () => {
    const node = new Node({ accepts: () => true, sweepBytes: MIB });
    for (let round = 0; round < 10; round++) putAll(node.store, scattered(1_000, round), new Uint8Array(400));
    expect(node.query('SELECT sum(length(d)) FROM journal')).toBeLessThan(1.2 * MIB);
    node.store.close();
  });

  it('counts each row once after a crash, whether it is in the journal, in place or both', () => {
    const node = new Node(ALWAYS);
    const locators = scattered(4_000);
    putAll(node.store, locators.slice(0, 3_000), bytes('old'));
    node.restart();
    putAll(node.store, locators.slice(2_000), bytes('new'));
    node.crash();
    while (node.store.countMoreRows());
    expect(node.store.count('rows')).toBe(4_000);
    node.store.close();
  });

  it('forgets a journal whose creation was rolled back', () => {
    const node = new Node(ALWAYS);
    node.store.put('rows', at(1), bytes('lost'));
    node.store.rollback();
    put(node.store, 'rows', at(2), 'kept');
    node.crash();
    expect([1, 2].map((place) => got(node.store, 'rows', at(place)))).toEqual(['absent', 'kept']);
    node.store.close();
  });

  it('has format 6 while it is open, and is a plain file of format 5 after a clean stop', () => {
    const node = new Node(ALWAYS);
    expect(node.query('PRAGMA user_version')).toBe(5);
    putAll(node.store, scattered(5_000), bytes('value'));
    expect(node.query('PRAGMA user_version')).toBe(6);
    node.store.close();
    using file = new DatabaseSync(fileIn(node.directory));
    expect(pragma(file, 'user_version')).toBe(5);
    expect(
      file.prepare("SELECT substr(value, 5) = x'05' AS is5 FROM meta WHERE name = 'format'").get(),
    ).toEqual({
      is5: 1,
    });
    expect(file.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'journal'").get()).toBeUndefined();
    expect(file.prepare('SELECT count(*) AS n FROM rows').get()).toEqual({ n: 5_000 });
  });

  it('keeps its journal, and every row, if it is closed on a full disk', () => {
    const node = new Node(ALWAYS);
    const locators = scattered(500);
    putAll(node.store, locators, new Uint8Array(300));
    node.query('PRAGMA max_page_count = 1');
    expect(() => putAll(node.store, scattered(500, 2), new Uint8Array(300))).toThrow(
      expect.toSatisfy(isDiskFull),
    );
    node.store.rollback();
    node.restart();
    expect(node.query('PRAGMA user_version')).toBe(6);
    expect(node.store.scan('rows', undefined, 1_000).filter(({ kind }) => kind === 'found')).toHaveLength(
      500,
    );
    node.store.close();
  });
});

describe('a corrupt journal', () => {
  /** Returns a node whose first chunk is full, and holds a newer version of a row that is also in place. */
  function nodeWithChunks(): Node {
    const node = new Node(ALWAYS);
    put(node.store, 'rows', at(1), 'old');
    node.restart();
    put(node.store, 'rows', at(1), 'new');
    putAll(node.store, scattered(30), new Uint8Array(300));
    return node;
  }

  function flipBit(node: Node, offsetIn: (chunk: Buffer) => number): void {
    const chunk = Buffer.from(node.query('SELECT d FROM journal WHERE slot = 0') as Uint8Array);
    const offset = offsetIn(chunk);
    chunk.writeUInt8(chunk.readUInt8(offset) ^ 1, offset);
    connectionOf(node.store).prepare('UPDATE journal SET d = ? WHERE slot = 0').run(chunk);
  }

  it('makes a row with a flipped bit corrupt, not outdated, also after a crash and after it is drained', () => {
    const node = nodeWithChunks();
    flipBit(node, (chunk) => chunk.indexOf('new'));
    expect(got(node.store, 'rows', at(1))).toBe('corrupt');
    node.crash();
    expect(got(node.store, 'rows', at(1))).toBe('corrupt');
    node.restart();
    expect(got(node.store, 'rows', at(1))).toBe('corrupt');
    node.store.close();
  });

  it('is refused after a crash if any byte of a chunk’s header or a record’s header has a flipped bit', () => {
    for (let offset = 0; offset < 24; offset++) {
      const node = nodeWithChunks();
      flipBit(node, () => offset);
      expect(() => node.crash(), `byte ${offset}`).toThrow(StoreDamaged);
    }
  });

  it('is refused after a crash if a chunk is missing', () => {
    const node = nodeWithChunks();
    node.query('DELETE FROM journal WHERE slot = 1');
    expect(() => node.crash()).toThrow('a chunk of the journal is missing');
  });
});

describe('the default journal policy', () => {
  const usual = { storeMiB: 100, prefix: RING_END / 2, rowBytes: 400, isInPlace: false };

  it.each([
    { ...usual, what: 'journals a small new row far from the last one', accepts: true },
    { ...usual, what: 'updates a row in place', isInPlace: true, accepts: false },
    { ...usual, what: 'writes a large row in place', rowBytes: 2_000, accepts: false },
    { ...usual, what: 'writes a row on the page of the last one in place', prefix: 1e9, accepts: false },
    { ...usual, what: 'writes in place in a tiny store', storeMiB: 0.5, accepts: false },
    { ...usual, what: 'writes in place in a huge store', storeMiB: 1_000, accepts: false },
  ])('$what', ({ storeMiB, prefix, rowBytes, isInPlace, accepts }) => {
    expect(new SizeBasedPolicy(() => storeMiB * MIB).accepts(prefix, rowBytes, isInPlace)).toBe(accepts);
  });

  it('writes less than a page to the WAL for each new key', () => {
    const node = new Node();
    const locators = scattered(5_200);
    putAll(node.store, locators.slice(0, 4_000), new Uint8Array(350));
    node.restart();
    for (let i = 4_000; i < locators.length; i += 12)
      putAll(node.store, locators.slice(i, i + 12), new Uint8Array(350));
    expect(readFileSync(`${fileIn(node.directory)}-wal`).length / 1_200).toBeLessThan(4_096);
    node.store.close();
  });
});
