import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { encodeTopology, RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { fill, keysOf, putRow, rowsOf, stateWith } from '../../testing/rows.ts';
import { locate } from '../core/hints/hint-ledger.ts';
import { DIGEST_KEY } from '../../testing/one-key.ts';
import { topologyOf } from '../../testing/ring.ts';
import { decodeRow, encodeRow, stateFields } from '../core/store/row.ts';
import { scratch, works } from '../../testing/sqlite/scratch.ts';
import { corruptMarkerPathOf } from '../sqlite/integrity/quarantine.ts';
import { SqliteStore } from '../sqlite/sqlite-store.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { backupsIn, fullerOf, newestIn } from './backup-directory.ts';
import { BackupUnusable, type Manifest, MANIFEST_FILE, ROWS_FILE } from './manifest.ts';
import { PodBackups, type PodBackupsOptions } from './pod-backups.ts';
import { restoreBackup } from './restore-backup.ts';

const root = scratch();
const small = join(root, 'small');
mkdirSync(small);
const canMount = works(
  'a backup volume is not filled',
  'mount',
  '-t',
  'tmpfs',
  '-o',
  'size=256k',
  'tmpfs',
  small,
);
afterAll(() => {
  if (canMount) spawnSync('umount', [small]);
});

const KEYS = keysOf(2_000);
let runs = 0;
let base: string;
let store: SqliteStore;
let notices: LogEvent[];

beforeEach(() => {
  base = join(root, String(++runs));
  store = open(join(base, 'data'));
  notices = [];
  fill(store, KEYS);
});
afterEach(() => {
  vi.useRealTimers();
  store.close();
});

function open(dataDir: string): SqliteStore {
  return new SqliteStore({ path: join(dataDir, STORE_FILE), cacheKiB: 1024 });
}

function backups(options: Partial<PodBackupsOptions> = {}): PodBackups {
  return new PodBackups({
    directory: join(base, 'backups'),
    keep: 2,
    everyMs: 0,
    store,
    origin: { cluster: 'test', clusterMark: 'ab', node: 'a' },
    notice: (notice) => notices.push(notice),
    ...options,
  });
}

const ended = async (of: PodBackups) =>
  await vi.waitUntil(() => of.state.status !== 'running', { timeout: 10_000, interval: 5 });

async function made(of = backups()): Promise<{ readonly path: string; readonly manifest: Manifest }> {
  of.begin(7);
  await ended(of);
  expect(of.state).toMatchObject({ status: 'done', reason: '' });
  const found = (await backupsIn(join(base, 'backups'), 'a')).at(-1);
  if (found === undefined) throw new Error('there is no backup');
  return found;
}

const restored = async (from: string, to = join(base, 'new'), clusterMark = 'ab') =>
  await restoreBackup({ from, dataDir: to, clusterMark, clusterKey: DIGEST_KEY });

describe('a backup', () => {
  it('is restored to another disk with the same states and nothing else of the old life', async () => {
    store.begin();
    store.writeMeta('topology', encodeTopology(topologyOf(['a'])));
    store.commit();
    const { path, manifest } = await made();
    expect(manifest).toMatchObject({ node: 'a', epoch: 7, disk: store.disk, rows: KEYS.length, hints: 0 });
    await restored(path);
    const copy = open(join(base, 'new'));
    expect(copy.disk).not.toBe(store.disk);
    expect(copy.disk.startsWith(RESTORED_DISK)).toBe(true);
    expect(copy.readMeta('topology')).toBeUndefined();
    expect(rowsOf({ store: copy })).toEqual(rowsOf({ store }));
    copy.close();
    // There was a damaged one before.
    mkdirSync(join(base, 'twin'));
    writeFileSync(corruptMarkerPathOf(join(base, 'twin', STORE_FILE)), '');
    await restored(path, join(base, 'twin'));
    expect(readdirSync(join(base, 'twin'))).toEqual([STORE_FILE, `${STORE_FILE}.lock`]);
    const twin = open(join(base, 'twin'));
    expect(twin.disk).not.toBe(copy.disk);
    twin.close();
  });

  it('has every row that was there when it was begun, as it was then or later', async () => {
    const pod = backups();
    pod.begin(1);
    let written = 0;
    await vi.waitUntil(
      () => {
        fill(store, KEYS.slice(written, written + 100), stateWith(2));
        written += 100;
        return pod.state.status !== 'running';
      },
      { timeout: 10_000, interval: 1 },
    );
    const [found] = await backupsIn(join(base, 'backups'), 'a');
    await restored(found?.path ?? '');
    const copy = open(join(base, 'new'));
    expect(copy.count('rows')).toBe(KEYS.length);
    copy.close();
  });

  it('has what the pod held for others, merged with what it had itself', async () => {
    const [key, other] = keysOf(2) as [Uint8Array, Uint8Array];
    store.begin();
    for (const of of [key, keysOf(3_000).at(-1) ?? other]) {
      const hint = {
        own: undefined,
        suspectSince: undefined,
        changedIn: 1,
        hintSlots: 1,
        covered: [],
        hintedAtMs: 5,
      };
      store.put(
        'hints',
        locate(of),
        encodeRow({ ...stateFields(DIGEST_KEY, stateWith(3), new Set()), ...hint }),
      );
    }
    store.commit();
    const { path } = await made();
    await restored(path);
    const copy = open(join(base, 'new'));
    copy.countMoreRows();
    expect([copy.count('rows'), copy.count('hints')]).toEqual([KEYS.length + 1, 0]);
    const found = copy.get('rows', locate(key));
    const before = store.get('rows', locate(key));
    if (found.kind !== 'found' || before.kind !== 'found') throw new Error('the row is gone');
    expect(decodeRow(found.value).digest).not.toBe(decodeRow(before.value).digest);
    expect(decodeRow(found.value).hintSlots).toBe(0);
    copy.close();
  });

  it('that is damaged or cut short in any place is refused, and leaves nothing behind', async () => {
    const { path } = await made();
    const rows = readFileSync(join(path, ROWS_FILE));
    const tried = async (change: () => Buffer) => {
      writeFileSync(join(path, ROWS_FILE), change());
      await expect(restored(path)).rejects.toThrow(/is damaged .*: take another backup/);
      expect(readdirSync(join(base, 'new'))).toEqual([`${STORE_FILE}.lock`]);
    };
    for (let i = 0; i < 20; i++) {
      await tried(() => {
        const flipped = Buffer.from(rows);
        const at = Math.floor((i * (rows.length - 1)) / 19);
        flipped.writeUInt8(flipped.readUInt8(at) ^ (1 << (i % 8)), at);
        return flipped;
      });
    }
    await tried(() => rows.subarray(0, -1));
    await tried(() => Buffer.alloc(0));
    rmSync(join(path, MANIFEST_FILE));
    await expect(restored(path)).rejects.toThrow('is no whole backup');
  });

  it('of another cluster, of a later version or with a manifest that says nothing is refused', async () => {
    const { path, manifest } = await made();
    await expect(restored(path, join(base, 'new'), 'cd')).rejects.toThrow(
      'a backup of another cluster ("test")',
    );
    const says = (said: unknown) => writeFileSync(join(path, MANIFEST_FILE), JSON.stringify(said));
    says({ ...manifest, format: 3 });
    await expect(restored(path)).rejects.toThrow('restore it with the version that made it');
    for (const wrong of [null, [], { ...manifest, rows: -1 }, { ...manifest, clusterMark: undefined }]) {
      says(wrong);
      await expect(restored(path)).rejects.toThrow('is damaged');
    }
    says({ ...manifest, rows: manifest.rows + 1 });
    await expect(restored(path)).rejects.toThrow('not as many rows');
  });

  it.skipIf(!canMount)('is restored whole or refused, however much room there is', async () => {
    const { path } = await made();
    const outcomes = new Set<string>();
    for (let kiB = 200; kiB <= 1_000; kiB += 50) {
      spawnSync('mount', ['-o', `remount,size=${kiB}k`, small]);
      const outcome = await restored(path, small).then(
        () => 'whole',
        (error: unknown) => (error instanceof BackupUnusable ? 'refused' : String(error)),
      );
      outcomes.add(outcome);
      if (outcome === 'whole') {
        const restoredStore = open(small);
        expect(restoredStore.count('rows')).toBe(KEYS.length);
        restoredStore.close();
      }
      const files = readdirSync(small);
      for (const file of files) rmSync(join(small, file));
      if (outcome === 'refused') expect(files).toEqual([`${STORE_FILE}.lock`]);
    }
    spawnSync('mount', ['-o', 'remount,size=256k', small]);
    expect([...outcomes]).toEqual(['refused', 'whole']);
  });

  it.each([STORE_FILE, `${STORE_FILE}-wal`])('is not restored where there is a %s', async (file) => {
    const { path } = await made();
    const dataDir = join(base, 'new');
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, file), 'old');
    await expect(restored(path)).rejects.toThrow('there is a store already');
    expect(readdirSync(dataDir)).toEqual([file, `${STORE_FILE}.lock`].toSorted());
  });
});

describe('the backups of a pod', () => {
  it('are as many as are kept, and those of other pods are left alone', async () => {
    const directory = join(base, 'backups');
    const others = ['a-b-2026-12-17T060000Z', 'notes'];
    for (const other of others) mkdirSync(join(directory, other), { recursive: true });
    mkdirSync(join(directory, '.a-2026-12-16T060000Z.part'));
    vi.useFakeTimers({ toFake: ['Date'] });
    const pod = backups();
    for (let day = 1; day <= 4; day++) {
      vi.setSystemTime(new Date(`2026-12-0${day}T06:00:00Z`));
      await made(pod);
    }
    await vi.waitUntil(() => readdirSync(directory).length === 4, { timeout: 5_000, interval: 5 });
    expect(readdirSync(directory).toSorted()).toEqual(
      ['a-2026-12-03T060000Z', 'a-2026-12-04T060000Z', ...others].toSorted(),
    );
  });

  it('may be begun in one second: each is whole, and the newest is the last', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const pod = backups({ keep: 3 });
    for (const epoch of [1, 2, 3]) {
      pod.begin(epoch);
      await ended(pod);
    }
    const found = await backupsIn(join(base, 'backups'), 'a');
    expect(found.map(({ manifest }) => manifest.epoch)).toEqual([1, 2, 3]);
    expect(notices.map(({ event }) => event)).toEqual(['backup_done', 'backup_done', 'backup_done']);
  });

  it('are due when the last whole one is old enough, whoever made it', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const everyMs = 3_600_000;
    const first = backups({ everyMs });
    await vi.waitUntil(() => first.isDue, { timeout: 5_000, interval: 5 });
    await made(first);
    const next = backups({ everyMs });
    await vi.waitUntil(() => next.state.lastCompleteMs > 0, { timeout: 5_000, interval: 5 });
    expect([first.isDue, next.isDue]).toEqual([false, false]);
    vi.setSystemTime(new Date('2026-12-17T07:01:00Z'));
    expect([first.isDue, next.isDue]).toEqual([true, true]);
  });

  it('of earlier disks are kept, the last one of each, and of as many disks as backups are kept', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const directory = join(base, 'backups');
    for (let disk = 1; disk <= 5; disk++) {
      const another = open(join(base, `disk-${disk}`));
      const pod = backups({ store: another, keep: 1 });
      for (const hour of [1, 2]) {
        vi.setSystemTime(new Date(`2026-12-0${disk}T0${hour}:00:00Z`));
        pod.begin(1);
        await ended(pod);
      }
      another.close();
    }
    const left = ['a-2026-12-04T020000Z', 'a-2026-12-05T020000Z'];
    await vi.waitUntil(() => readdirSync(directory).length === left.length, { timeout: 5_000, interval: 5 });
    expect(readdirSync(directory).toSorted()).toEqual(left);
  });

  it('are restored from the newest, and when that cannot be read nobody chooses an older one', async () => {
    const directory = join(base, 'backups');
    expect(await newestIn(directory, 'a')).toBeUndefined();
    vi.useFakeTimers({ toFake: ['Date'] });
    await made();
    vi.setSystemTime(Date.now() + 5_000);
    const { path } = await made();
    expect(await newestIn(directory, 'a')).toMatchObject({ path });
    writeFileSync(join(path, MANIFEST_FILE), JSON.stringify({ format: 1 }));
    await expect(newestIn(directory, 'a')).rejects.toThrow('restore it with the version that made it');
  });

  it('of an earlier disk are named when they have more keys than those of a disk that came up empty', async () => {
    const full = await made();
    const empty = open(join(base, 'empty'));
    const { path, manifest } = await made(backups({ store: empty }));
    empty.close();
    expect([manifest.rows, (await newestIn(join(base, 'backups'), 'a'))?.path]).toEqual([0, path]);
    expect(await fullerOf(join(base, 'backups'), manifest)).toMatchObject({ path: full.path });
    expect(await fullerOf(join(base, 'backups'), full.manifest)).toBeUndefined();
  });

  it('go on when the clock was ahead at the last one, and the newest is the one that is kept', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2027-12-17T06:00:00Z'));
    const everyMs = 3_600_000;
    await made(backups({ everyMs, keep: 1 }));
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const next = backups({ everyMs, keep: 1 });
    await vi.waitUntil(() => next.isDue, { timeout: 5_000, interval: 5 });
    const { manifest } = await made(next);
    expect([manifest.begun.slice(0, 10), next.isDue]).toEqual(['2026-12-17', false]);
    await vi.waitUntil(() => readdirSync(join(base, 'backups')).length === 1, {
      timeout: 5_000,
      interval: 5,
    });
    expect(await backupsIn(join(base, 'backups'), 'a')).toMatchObject([{ manifest }]);
  });

  it('that are cut short by the end of the pod are none, and the next one is whole', async () => {
    const pod = backups();
    pod.begin(1);
    await vi.waitUntil(() => pod.state.copied > 0, { timeout: 5_000, interval: 1 });
    pod.stop();
    await vi.waitUntil(() => readdirSync(join(base, 'backups')).length === 0, {
      timeout: 5_000,
      interval: 5,
    });
    expect(notices).toEqual([]);
    expect((await made()).manifest.rows).toBe(KEYS.length);
  });

  it.skipIf(!canMount)(
    'fail when their volume is full: it is told why, nothing is left, and there is room again',
    async () => {
      store.begin();
      for (const key of keysOf(6_000)) putRow(store, key, stateWith(4));
      store.commit();
      const pod = backups({ directory: small });
      pod.begin(1);
      await ended(pod);
      expect(pod.state).toMatchObject({ status: 'failed', lastCompleteMs: 0 });
      expect(pod.state.reason).toContain('ENOSPC');
      expect(notices).toMatchObject([{ level: 'alarm', event: 'backup_failed' }]);
      expect(readdirSync(small)).toEqual([]);
    },
  );

  it('fail when there is no such place, and the pod does not mind', async () => {
    const directory = join(base, 'data', STORE_FILE, 'no');
    const pod = backups({ directory });
    pod.begin(1);
    await ended(pod);
    expect(pod.state).toMatchObject({ status: 'failed' });
    expect(existsSync(directory)).toBe(false);
  });
});
