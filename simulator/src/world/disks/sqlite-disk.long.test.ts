import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { assert, must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import {
  at,
  bytes,
  conforms,
  everything,
  got,
  put,
  inTransaction,
} from '@circlet/storage/testing/store-conformance.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import { committedWal } from './committed-wal.ts';
import { connectionOf } from '@circlet/storage/testing/sqlite/connection.ts';
import { StoreUnusable } from '@circlet/storage/engines/errors.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { afterEach, describe, expect, it } from 'vitest';
import { scratch } from './scratch.ts';
import { SqliteDisk } from './sqlite-disk.ts';

const DISK = '0123456789abcdef0123456789abcdef';

let made: SqliteDisk[] = [];
const diskOf = new WeakMap<object, SqliteDisk>();

function newDisk(): SqliteDisk {
  const disk = new SqliteDisk(DISK);
  made.push(disk);
  return disk;
}

/** Opens the disk and records which disk the store belongs to. */
function opened(disk: SqliteDisk): Store {
  const store = disk.open();
  diskOf.set(store, disk);
  return store;
}

const diskUnder = (store: Store): SqliteDisk => must(diskOf.get(store), 'a store of this test');

afterEach(() => {
  for (const disk of made) disk.remove();
  made = [];
});

/** Returns the directory that holds the disk's files now. */
const filesOf = (disk: SqliteDisk): string => {
  const root = String(Reflect.get(disk, 'directory'));
  return join(root, must(readdirSync(root)[0], 'a generation'));
};

const walSize = (disk: SqliteDisk): number => readFileSync(join(filesOf(disk), 'store.sqlite-wal')).length;

/** Flips the last bit of the row's blob, bypassing the store. */
function damage(store: Store, table: Table, { prefix }: Locator): void {
  assert(store instanceof SqliteStore, 'a SQLite store');
  const d = connectionOf(store).prepare(`SELECT d FROM ${table} WHERE h = ?`).get(prefix)?.['d'];
  assert(d instanceof Uint8Array, 'a row with a blob');
  const flipped = d.map((byte, i) => (i === d.length - 1 ? byte ^ 1 : byte));
  connectionOf(store).prepare(`UPDATE ${table} SET d = ? WHERE h = ?`).run(flipped, prefix);
}

/** Commits transaction `i`. It writes two distant rows, so that a partial commit would be visible. */
function commitNumbered(store: Store, i: number): void {
  inTransaction(store, () => {
    store.put('rows', at(i), bytes(`value ${i}`.repeat(30)));
    store.put('rows', at(1_000_000 + i), bytes(`value ${i}`.repeat(30)));
  });
}

/** Describes the first `count` transactions: `w` is fully written, `-` is absent, `!` is anything else. */
function commitsIn(store: Store, count: number): string {
  const value = (i: number) => `value ${i}`.repeat(30);
  return Array.from({ length: count }, (_, i) => {
    const both = [at(i), at(1_000_000 + i)].map((where) => got(store, 'rows', where));
    if (both.every((found) => found === value(i))) return 'w';
    return both.every((found) => found === 'absent') ? '-' : '!';
  }).join('');
}

function expectSound(store: Store): void {
  assert(store instanceof SqliteStore, 'a SQLite store');
  expect(connectionOf(store).prepare('PRAGMA integrity_check').get()).toEqual({ integrity_check: 'ok' });
}

describe('the store of a simulated disk, reopened after it was closed', () => {
  conforms({
    create: () => opened(newDisk()),
    damage,
    reopen: (store) => {
      store.close();
      return opened(diskUnder(store));
    },
  });
});

describe('the store of a simulated disk, reopened after its process was killed', () => {
  conforms({ create: () => opened(newDisk()), damage, reopen: (store) => opened(diskUnder(store)) });
});

describe('killed processes', () => {
  it('a killed process leaves its committed data and nothing of its open transaction', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'committed');
    inTransaction(store, () => store.writeMeta('folded', bytes('committed')));
    store.begin();
    store.put('rows', at(1), bytes('never'));
    store.put('rows', at(2), bytes('never'));
    store.writeMeta('folded', bytes('never'));
    const next = disk.open();
    expect(everything(next, 'rows', 10)).toEqual(['1 key 1=committed']);
    expect(next.readMeta('folded')).toEqual(bytes('committed'));
    expect(next.disk).toBe(DISK);
  });

  it('a killed process leaves nothing of an open transaction that had spilled into the WAL', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(0), 'committed');
    const before = walSize(disk);
    store.begin();
    for (let i = 1; i < 60; i++) store.put('rows', at(i), new Uint8Array(100_000));
    expect(walSize(disk)).toBeGreaterThan(before + 1_000_000);
    expect(everything(disk.open(), 'rows', 100)).toEqual(['0 key 0=committed']);
  });

  it('killing a process leaves the WAL as it is, without a checkpoint', () => {
    const disk = newDisk();
    put(disk.open(), 'rows', at(1), 'in the log');
    const before = readFileSync(join(filesOf(disk), 'store.sqlite-wal'));
    disk.open();
    expect(before.length).toBeGreaterThan(0);
    expect(readFileSync(join(filesOf(disk), 'store.sqlite-wal')).equals(before)).toBe(true);
  });

  it('the store of a killed process rejects writes but can be closed', () => {
    const disk = newDisk();
    const killed = disk.open();
    const next = disk.open();
    expect(() => put(killed, 'rows', at(1), 'from the grave')).toThrow('statement has been finalized');
    killed.close();
    put(next, 'rows', at(2), 'alive');
    expect(everything(next, 'rows', 10)).toEqual(['2 key 2=alive']);
  });

  it('a disk survives any number of kills and keeps only one generation of files', () => {
    const disk = newDisk();
    for (let i = 0; i < 50; i++) {
      const store = disk.open();
      commitNumbered(store, i);
      if (i % 7 === 0) store.close();
    }
    expect(commitsIn(disk.open(), 50)).toBe('w'.repeat(50));
    expect(readdirSync(join(filesOf(disk), '..'))).toHaveLength(1);
  });
});

describe('closed stores', () => {
  it('a closed store is reopened in the same directory', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'value');
    store.close();
    const files = filesOf(disk);
    expect(readdirSync(files)).toEqual(['store.sqlite', 'store.sqlite.lock']);
    expect(got(disk.open(), 'rows', at(1))).toBe('value');
    expect(filesOf(disk)).toBe(files);
  });
});

describe('unusable database files', () => {
  it('a corrupt file is quarantined, and the disk opens empty with a new id', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'value');
    store.close();
    const file = join(filesOf(disk), 'store.sqlite');
    writeFileSync(file, Buffer.alloc(readFileSync(file).length, 'x'));
    const next = disk.open();
    expect(got(next, 'rows', at(1))).toBe('absent');
    expect(next.disk === store.disk).toBe(false);
    put(next, 'rows', at(2), 'value');
    expect(disk.open().disk).toEqual(next.disk);
    expect(got(disk.open(), 'rows', at(2))).toBe('value');
  });

  it('a foreign database fails every open, and the disk opens once its own file is back', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'value');
    store.close();
    const file = join(filesOf(disk), 'store.sqlite');
    const good = readFileSync(file);
    rmSync(file);
    const foreign = new DatabaseSync(file);
    foreign.exec('CREATE TABLE theirs (x)');
    foreign.close();
    for (let i = 0; i < 3; i++) expect(() => disk.open()).toThrow(StoreUnusable);
    writeFileSync(file, good);
    expect(got(disk.open(), 'rows', at(1))).toBe('value');
  });
});

describe('snapshots', () => {
  it('a snapshot taken during a transaction has the committed data and the same disk id', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'committed');
    store.begin();
    store.put('rows', at(2), bytes('not yet'));
    const copy = disk.snapshot();
    made.push(copy);
    store.commit();
    const copied = copy.open();
    expect(everything(copied, 'rows', 10)).toEqual(['1 key 1=committed']);
    expect(copied.disk).toBe(DISK);
    expect(store.count('rows')).toBe(2);
  });

  it('a snapshot and its original are independent', () => {
    const disk = newDisk();
    const store = disk.open();
    put(store, 'rows', at(1), 'both');
    const copy = disk.snapshot();
    made.push(copy);
    const copied = copy.open();
    put(store, 'rows', at(2), 'original');
    put(copied, 'rows', at(3), 'copy');
    disk.flipWalBit(() => 0);
    expect(everything(copied, 'rows', 10)).toEqual(['1 key 1=both', '3 key 3=copy']);
    disk.remove();
    expect(everything(copy.open(), 'rows', 10)).toEqual(['1 key 1=both', '3 key 3=copy']);
  });

  it('a snapshot of a disk that was never opened is empty', () => {
    const copy = newDisk().snapshot();
    made.push(copy);
    expect(copy.open().count('rows')).toBe(0);
  });
});

/** Checkpoints the WAL. The next commit restarts the WAL and overwrites the old frames. */
function checkpoint(store: Store): void {
  assert(store instanceof SqliteStore, 'a SQLite store');
  connectionOf(store).exec('PRAGMA wal_checkpoint');
}

function logHints(store: Store): void {
  for (let i = 0; i < 8; i++) put(store, 'hints', at(i), 'x'.repeat(1000 * i));
}

describe('torn commits', () => {
  it.each<[string, (store: Store, earlier: () => void) => void]>([
    ['grows', (_, earlier) => earlier()],
    [
      'restarts with that commit',
      (store, earlier) => {
        logHints(store);
        earlier();
        checkpoint(store);
      },
    ],
    [
      'has restarted over old frames',
      (store, earlier) => {
        logHints(store);
        checkpoint(store);
        put(store, 'hints', at(9), 'in the new log');
        earlier();
      },
    ],
  ])('a torn commit is all or nothing, and earlier commits survive, in a WAL that %s', (_, prepare) => {
    const outcomes = new Map<string, number>();
    for (let seed = 0; seed < 200; seed++) {
      const { next } = new Prng(seed);
      const disk = newDisk();
      const earlier = seed % 5;
      const store = disk.open();
      prepare(store, () => {
        for (let i = 0; i < earlier; i++) commitNumbered(store, i);
      });
      const hints = everything(store, 'hints', 10);
      disk.markWal();
      commitNumbered(store, earlier);
      expect(disk.tearLastCommit(next)).toBe(true);
      const after = disk.open();
      expectSound(after);
      const found = commitsIn(after, earlier + 1);
      expect(found.slice(0, earlier)).toBe('w'.repeat(earlier));
      expect(everything(after, 'hints', 10)).toEqual(hints);
      const outcome = found.slice(earlier);
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
      // The store still accepts writes.
      commitNumbered(after, 9);
      expect(commitsIn(disk.open(), 10).at(9)).toBe('w');
      disk.remove();
    }
    expect([...outcomes.keys()].toSorted()).toEqual(['-', 'w']);
    expect(Math.min(...outcomes.values())).toBeGreaterThan(20);
  });

  it('every way of tearing loses the commit, and a completed sync keeps it', () => {
    const drawsByWay = {
      spared: [0.1],
      cut: [0.3, 0.5],
      lost: [0.6, 0, 0.9, 0.1],
      garbled: [0.6, 0, 0.9, 0.9],
    };
    const found = Object.entries(drawsByWay).map(([way, draws]) => {
      const disk = newDisk();
      const store = disk.open();
      commitNumbered(store, 0);
      disk.markWal();
      commitNumbered(store, 1);
      const full = walSize(disk);
      let draw = 0;
      const last = draws.at(-1) as number;
      expect(disk.tearLastCommit(() => draws[draw++] ?? last)).toBe(true);
      const size = walSize(disk) < full ? 'shorter' : 'as long';
      return `${way}: ${size} ${commitsIn(disk.open(), 2)}`;
    });
    expect(found).toEqual([
      'spared: as long ww',
      'cut: shorter w-',
      'lost: as long w-',
      'garbled: as long w-',
    ]);
  });

  it('nothing is torn if there was no commit since the mark, or if the commit was checkpointed', () => {
    const disk = newDisk();
    const torn = (work: (store: Store) => void): boolean => {
      const store = disk.open();
      commitNumbered(store, 0);
      disk.markWal();
      work(store);
      return disk.tearLastCommit(() => 0.6);
    };
    expect(torn(() => undefined)).toBe(false);
    expect(torn((store) => inTransaction(store, () => store.get('rows', at(1))))).toBe(false);
    expect(torn((store) => store.close())).toBe(false);
    const all = (store: Store) =>
      inTransaction(store, () => {
        for (let i = 0; i < 20; i++) store.put('hints', at(i), new Uint8Array(1_000_000));
      });
    expect(torn(all)).toBe(false);
    expect(disk.open().count('hints')).toBe(20);
    expect(commitsIn(disk.open(), 1)).toBe('w');
  });

  it('nothing is torn if the WAL was marked in an earlier boot', () => {
    const disk = newDisk();
    disk.open();
    disk.markWal();
    commitNumbered(disk.open(), 0);
    expect(disk.tearLastCommit(() => 0.6)).toBe(false);
    expect(commitsIn(disk.open(), 1)).toBe('w');
  });

  it('the process whose commit was torn cannot write again', () => {
    const disk = newDisk();
    const store = disk.open();
    disk.markWal();
    commitNumbered(store, 0);
    disk.tearLastCommit(() => 0.6);
    expect(() => commitNumbered(store, 1)).toThrow('statement has been finalized');
  });
});

describe('bit flips in the WAL', () => {
  it('a bit flip in the WAL loses the last commits and nothing else', () => {
    const lost = new Map<number, number>();
    for (let seed = 0; seed < 200; seed++) {
      const { next } = new Prng(seed);
      const disk = newDisk();
      const store = disk.open();
      // The last commit must not be one that causes a checkpoint.
      for (let i = 0; i < 10; i++) commitNumbered(store, i);
      expect(disk.flipWalBit(next)).toBe(true);
      const after = disk.open();
      expectSound(after);
      expect(after.disk).toBe(DISK);
      const found = commitsIn(after, 10);
      expect(found).toMatch(/^w*-+$/);
      const count = found.length - found.indexOf('-');
      lost.set(count, (lost.get(count) ?? 0) + 1);
      disk.remove();
    }
    expect(Math.max(...lost.keys())).toBeLessThanOrEqual(8);
    expect(lost.size).toBeGreaterThan(1);
  });

  it('a bit flip in the WAL loses nothing that was checkpointed', () => {
    for (let seed = 0; seed < 50; seed++) {
      const { next } = new Prng(seed);
      const disk = newDisk();
      const store = disk.open();
      for (let age = 0; age < 3; age++) for (let i = 0; i < 9; i++) put(store, 'rows', at(i), `age ${age}`);
      checkpoint(store);
      const rows = everything(store, 'rows', 100);
      expect(disk.flipWalBit(next)).toBe(false);
      const second = disk.open();
      expect(everything(second, 'rows', 100)).toEqual(rows);
      checkpoint(second);
      // The first commit after a boot checkpoints the WAL that it found.
      put(second, 'rows', at(8), 'age 2');
      put(second, 'rows', at(9), 'in a new log');
      expect(disk.flipWalBit(next)).toBe(true);
      const third = disk.open();
      expectSound(third);
      expect(everything(third, 'rows', 100)).toEqual(rows);
      disk.remove();
    }
  });

  it('no WAL bit is flipped when there is no WAL', () => {
    const disk = newDisk();
    expect(disk.flipWalBit(() => 0)).toBe(false);
    const store = disk.open();
    expect(disk.flipWalBit(() => 0)).toBe(false);
    expect(disk.open().disk).toBe(store.disk);
    put(disk.open(), 'rows', at(1), 'value');
    disk.open().close();
    expect(disk.flipWalBit(() => 0)).toBe(false);
    expect(got(disk.open(), 'rows', at(1))).toBe('value');
  });
});

describe('bit flips in rows', () => {
  /** Returns a disk whose file is full of stale copies of moved, replaced and deleted rows. */
  function worn(): SqliteDisk {
    const disk = newDisk();
    const store = disk.open();
    const value = (i: number, age: number) => bytes(`${i} of age ${age};`.repeat(1 + ((i * 7 + age) % 40)));
    for (let age = 0; age < 3; age++) {
      inTransaction(store, () => {
        for (let i = 0; i < 300; i++) store.put('rows', at((i * 7919) % 300), value(i, age % 2));
        for (let i = 0; i < 300; i += 5) store.delete('rows', at(i));
      });
    }
    inTransaction(store, () => {
      store.put('rows', at(2 ** 52 - 1), bytes('far'));
      store.put('rows', at(1000), new Uint8Array(50_000));
      store.put('hints', at(1), bytes('hint'));
      store.writeMeta('folded', bytes('meta'));
    });
    store.close();
    return disk;
  }

  const kinds = (store: Store) =>
    store
      .scan('rows', undefined, 1000)
      .map((entry) => (entry.kind === 'found' ? Buffer.from(entry.value).toString('latin1') : entry.kind));

  it('a bit flip in a row corrupts that row and no other', () => {
    const disk = worn();
    const store = disk.open();
    const before = kinds(store);
    expect(before).toHaveLength(242);
    store.close();
    const hit = new Set<number>();
    for (let seed = 0; seed < 200; seed++) {
      const copy = disk.snapshot();
      made.push(copy);
      expect(copy.flipRowBit(new Prng(seed).next)).toBe(true);
      const after = copy.open();
      expectSound(after);
      const changed = kinds(after).flatMap((kind, i) => (kind === before[i] ? [] : [{ kind, i }]));
      expect(changed).toMatchObject([{ kind: 'corrupt' }]);
      expect(kinds(after)).toHaveLength(before.length);
      expect(got(after, 'hints', at(1))).toBe('hint');
      expect(after.readMeta('folded')).toEqual(bytes('meta'));
      for (const { i } of changed) hit.add(i);
      copy.remove();
    }
    expect(hit.size).toBeGreaterThan(80);
  });

  it('each bit flip corrupts another row, until no intact row is left', () => {
    // Enough rows to fill several pages.
    const ROWS = 200;
    const disk = newDisk();
    const store = disk.open();
    for (let i = 0; i < ROWS; i++) put(store, 'rows', at(i), 'v'.repeat(100));
    store.close();
    const { next } = new Prng(1);
    for (let i = 1; i <= ROWS; i++) {
      expect(disk.flipRowBit(next)).toBe(true);
      const after = disk.open();
      expect(after.scan('rows', undefined, ROWS).filter(({ kind }) => kind === 'corrupt')).toHaveLength(i);
      after.close();
    }
    expect(disk.flipRowBit(next)).toBe(false);
  });

  it('a row bit flip needs a row, and can hit one that a killed process left in the WAL', () => {
    const disk = newDisk();
    expect(disk.flipRowBit(() => 0)).toBe(false);
    const store = disk.open();
    expect(disk.flipRowBit(() => 0)).toBe(false);
    expect(store.disk).toBe(DISK);
    put(disk.open(), 'rows', at(1), 'value');
    expect(disk.flipRowBit(() => 0.5)).toBe(true);
    expect(got(disk.open(), 'rows', at(1))).toBe('corrupt');
  });
});

describe('the committed part of the WAL', () => {
  const walOf = (disk: SqliteDisk) => readFileSync(join(filesOf(disk), 'store.sqlite-wal'));

  it('the committed WAL ends with the last commit, whatever follows it', () => {
    const disk = newDisk();
    const store = disk.open();
    expect(committedWal(walOf(disk)).end).toBe(0);
    commitNumbered(store, 0);
    const full = walOf(disk);
    const { end, frame } = committedWal(full);
    expect(end).toEqual(full.length);
    expect(frame).toEqual(4096 + 24);
    expect(committedWal(Buffer.concat([full, Buffer.alloc(3 * frame, 1)])).end).toBe(end);
    expect(committedWal(full.subarray(0, -1)).end).toBe(32);
    // A transaction that outgrows the cache spills into the WAL before it commits.
    store.begin();
    for (let i = 1; i < 60; i++) store.put('rows', at(i), new Uint8Array(100_000));
    expect(walOf(disk).length).toBeGreaterThan(full.length + 1_000_000);
    expect(committedWal(walOf(disk)).end).toBe(end);
  });

  it('the committed WAL ends before a frame with any flipped bit', () => {
    const disk = newDisk();
    const store = disk.open();
    const ends = [0, 1, 2].map((i) => {
      put(store, 'rows', at(i), 'value');
      return walSize(disk);
    });
    const [first = 0, second = 0] = ends;
    // Every bit of the frame's header, and some of its page.
    const bits = Array.from({ length: 24 * 8 + 100 }, (_, i) => (i < 24 * 8 ? i : i * 97));
    for (const bit of bits) {
      const log = walOf(disk);
      const byte = first + (bit >> 3);
      log[byte] = must(log[byte], 'a byte of the log') ^ (1 << (bit & 7));
      expect(byte).toBeLessThan(second);
      expect(committedWal(log).end, `bit ${bit}`).toBe(first);
    }
  });
});

describe('determinism', () => {
  it('the same seed applies the same faults to the same disk', () => {
    const boots = (seed: number): readonly string[] => {
      const { next } = new Prng(seed);
      const disk = newDisk();
      return Array.from({ length: 12 }, (_, i) => {
        const store = disk.open();
        for (let j = 0; j < 3; j++) commitNumbered(store, 4 * i + j);
        disk.markWal();
        commitNumbered(store, 4 * i + 3);
        const applied = [
          disk.tearLastCommit(next),
          i % 3 === 0 && disk.flipWalBit(next),
          i % 4 === 0 && disk.flipRowBit(next),
        ];
        const after = disk.open();
        return `${applied.join()} ${after.bytes()} ${everything(after, 'rows', 100).join('|')}`;
      });
    };
    for (let seed = 0; seed < 10; seed++) expect(boots(seed)).toEqual(boots(seed));
  });
});

describe('scratch files', () => {
  it('removing a disk deletes its files, whether it is open, killed, closed or never opened', () => {
    const before = readdirSync(scratch());
    const open = newDisk();
    put(open.open(), 'rows', at(1), 'value');
    const killed = newDisk();
    killed.open();
    killed.open().begin();
    const closed = newDisk();
    closed.open().close();
    const disks = [open, killed, closed, newDisk(), open.snapshot()];
    expect(readdirSync(scratch()).length).toBe(before.length + 4);
    for (const disk of disks) disk.remove();
    expect(readdirSync(scratch())).toEqual(before);
    expect(() => open.open()).toThrow('removed');
  });

  it('a removed disk leaks no file descriptors', () => {
    const descriptors = () => readdirSync('/dev/fd').length;
    const before = descriptors();
    for (let i = 0; i < 20; i++) {
      const disk = newDisk();
      for (let boot = 0; boot < 3; boot++) put(disk.open(), 'rows', at(boot), 'value');
      disk.remove();
    }
    expect(descriptors()).toBe(before);
  });

  const PROCESS = `
    import { SqliteDisk } from ${JSON.stringify(new URL('./sqlite-disk.ts', import.meta.url).href)};
    import { scratch } from ${JSON.stringify(new URL('./scratch.ts', import.meta.url).href)};
    new SqliteDisk('${DISK}').open();
    process.stdout.write(scratch() + '\\n');
  `;
  const program = (then: string) => ['--input-type=module', '-e', PROCESS + then];

  it('the scratch directory is deleted when its process exits normally or with an error', () => {
    for (const then of ['', 'throw new Error("bug")', 'process.exit(3)']) {
      const { stdout } = spawnSync(process.execPath, program(then), { encoding: 'utf8' });
      expect(stdout).toContain('circlet-sim-');
      expect(existsSync(stdout.trim())).toBe(false);
    }
  });

  it('a new process deletes the scratch directories of dead processes, but not of running ones', () => {
    const root = join(scratch(), '..');
    const { stdout } = spawnSync(process.execPath, program('process.kill(process.pid, "SIGKILL")'), {
      encoding: 'utf8',
    });
    const left = stdout.trim();
    expect(existsSync(left)).toBe(true);
    const others = join(root, `circlet-sim-${process.ppid}-running`);
    mkdirSync(others);
    try {
      spawnSync(process.execPath, program(''));
      expect(existsSync(left)).toBe(false);
      expect(existsSync(others)).toBe(true);
      expect(existsSync(scratch())).toBe(true);
    } finally {
      rmSync(others, { recursive: true });
    }
  });
});
