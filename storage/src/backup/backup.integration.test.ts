import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { encodeTopology, RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { fill, keysOf, putRow, rowsOf, stateWith } from '../../testing/rows.ts';
import { locate } from '../core/hints/hint-ledger.ts';
import { DIGEST_KEY } from '../../testing/one-key.ts';
import { topologyOf } from '../../testing/ring.ts';
import { MemoryStore } from '../core/store/memory-store.ts';
import { decodeRow, encodeRow, stateFields } from '../core/store/row.ts';
import { works } from '../../testing/durable/programs.ts';
import { corruptMarkerPathOf } from '../engines/durable/damage.ts';
import { SQLITE } from '../sqlite/definition.ts';
import { SqliteStore } from '../sqlite/sqlite-store.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { type BackupGroup, hexOfGeneration } from '../core/backup/backups.ts';
import { startOf } from '../core/backup/pieces.ts';
import { Snapshot } from '../core/backup/snapshot.ts';
import { recordTransactions } from '../core/backup/transaction-record.ts';
import { Catalog, worthListing } from './catalog.ts';
import { BackupUnusable, type Manifest, MANIFEST_FILE, ROWS_FILE } from './manifest.ts';
import { PodBackups, type PodBackupsOptions } from './pod-backups.ts';
import { findBackup } from './find-backup.ts';
import { Directory } from './repository/directory.ts';
import { removeBlankStore, restoreBackup } from './restore-backup.ts';

const root = temporaryFolder();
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
const inEpoch = (epoch: number) => ({ ...topologyOf(['a']), epoch });
const GENERATION = hexOfGeneration(inEpoch(1).generation);
let runs = 0;
let base: string;
let store: SqliteStore;
let logged: LogEvent[];

beforeEach(() => {
  base = join(root, String(++runs));
  store = open(join(base, 'data'));
  logged = [];
  fill(store, KEYS);
});
afterEach(() => {
  vi.useRealTimers();
  store.close();
});

function open(dataDir: string): SqliteStore {
  return new SqliteStore({ path: join(dataDir, STORE_FILE), cacheKiB: 1024 });
}

function backups({
  directory = join(base, 'backups'),
  ...options
}: Partial<PodBackupsOptions> & { directory?: string } = {}): PodBackups {
  const pod = new PodBackups({
    nextSlice: () => setImmediate({ rows: 256, bytes: 256 * 1024 }),
    repository: new Directory(directory),
    onListed: () => undefined,
    keep: 2,
    everyMs: 0,
    store,
    origin: { cluster: 'test', clusterMark: 'ab', node: 'a' },
    log: (entry) => logged.push(entry),
    ...options,
  });
  const ticks = setInterval(() => pod.tick(inEpoch(1)), 5);
  onTestFinished(() => clearInterval(ticks));
  return pod;
}

const catalog = () => new Catalog(new Directory(join(base, 'backups')));

const backupsOfA = async () =>
  (await catalog().list()).backups
    .filter(({ node }) => node === 'a')
    .map(({ folder, manifest }) => ({
      path: join(base, 'backups', folder),
      manifest,
    }));

const waitForEnd = async (podBackups: PodBackups) =>
  await vi.waitUntil(() => podBackups.state.status !== 'running', { timeout: 10_000, interval: 5 });

async function makeBackup(
  podBackups = backups(),
): Promise<{ readonly path: string; readonly manifest: Manifest }> {
  podBackups.begin(inEpoch(7));
  await waitForEnd(podBackups);
  expect(podBackups.state).toMatchObject({ status: 'done', reason: '' });
  const found = (await backupsOfA()).at(-1);
  if (found === undefined) throw new Error('there is no backup');
  return found;
}

async function restore(from: string, dataDir = join(base, 'new')) {
  const found = await findBackup(from);
  if (found.kind === 'repository') throw new Error(`${from} is no backup`);
  return await restoreBackup(SQLITE, { parts: found.parts, dataDir, clusterKey: DIGEST_KEY });
}

/** Does what the barrier does once all members hold. */
function beginPart(pod: PodBackups, topology: Parameters<PodBackups['begin']>[0], group: BackupGroup): void {
  pod.hold.begin();
  pod.hold.beginCopying();
  pod.begin(topology, group);
}

describe('restoring a backup', () => {
  it('a restored store has the same key states, a new disk id, and no topology', async () => {
    store.begin();
    store.writeMeta('topology', encodeTopology(topologyOf(['a'])));
    store.commit();
    const { path, manifest } = await makeBackup();
    expect(manifest).toMatchObject({ node: 'a', epoch: 7, disk: store.disk, rows: KEYS.length, hints: 0 });
    await restore(path);
    const copy = open(join(base, 'new'));
    expect(copy.disk).not.toBe(store.disk);
    expect(copy.disk.startsWith(RESTORED_DISK)).toBe(true);
    expect(copy.readMeta('topology')).toBeUndefined();
    expect(rowsOf({ store: copy })).toEqual(rowsOf({ store }));
    copy.close();
    // The target directory has the marker of an earlier corrupt store.
    mkdirSync(join(base, 'twin'));
    writeFileSync(corruptMarkerPathOf(join(base, 'twin', STORE_FILE)), '');
    await restore(path, join(base, 'twin'));
    expect(readdirSync(join(base, 'twin'))).toEqual([STORE_FILE, `${STORE_FILE}.lock`]);
    const second = open(join(base, 'twin'));
    expect(second.disk).not.toBe(copy.disk);
    second.close();
  });

  it('a later restore starts at a later epoch, whichever backup it takes, and a wrong clock is refused', async () => {
    const { path } = await makeBackup();
    vi.useFakeTimers({ toFake: ['Date'] });
    const diskAt = async (time: string) => {
      vi.setSystemTime(new Date(time));
      await restore(path, join(base, time));
      const copy = open(join(base, time));
      copy.close();
      return copy.disk.slice(0, 20);
    };
    expect([await diskAt('2020-01-01'), await diskAt('2026-12-02'), await diskAt('2026-12-03')]).toEqual(
      [107, 1_441, 2_881].map((epoch) => restoredDiskId(epoch, '')),
    );
    await expect(diskAt('2099-01-01')).rejects.toThrow('check the clock');
  });

  it('a backup taken during writes holds every row that existed when it began', async () => {
    const pod = backups();
    pod.begin(inEpoch(1));
    let written = 0;
    await vi.waitUntil(
      () => {
        fill(store, KEYS.slice(written, written + 100), stateWith(2));
        written += 100;
        return pod.state.status !== 'running';
      },
      { timeout: 10_000, interval: 1 },
    );
    const [found] = await backupsOfA();
    await restore(found?.path ?? '');
    const copy = open(join(base, 'new'));
    expect(copy.count('rows')).toBe(KEYS.length);
    copy.close();
  });

  it('a restore turns hints into rows, merging them with the rows of the same keys', async () => {
    const [key, other] = keysOf(2) as [Uint8Array, Uint8Array];
    store.begin();
    for (const hintedKey of [key, keysOf(3_000).at(-1) ?? other]) {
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
        locate(hintedKey),
        encodeRow({ ...stateFields(DIGEST_KEY, stateWith(3), new Set()), ...hint }),
      );
    }
    store.commit();
    const { path } = await makeBackup();
    await restore(path);
    const copy = open(join(base, 'new'));
    copy.countMoreRows();
    expect(copy.count('rows')).toEqual(KEYS.length + 1);
    expect(copy.count('hints')).toBe(0);
    const found = copy.get('rows', locate(key));
    const before = store.get('rows', locate(key));
    if (found.kind !== 'found' || before.kind !== 'found') throw new Error('the row is gone');
    expect(decodeRow(found.value).digest).not.toBe(decodeRow(before.value).digest);
    expect(decodeRow(found.value).hintSlots).toBe(0);
    copy.close();
  });

  it('a corrupt or truncated backup is refused and leaves no files behind', async () => {
    const { path } = await makeBackup();
    const rows = readFileSync(join(path, ROWS_FILE));
    const expectRefused = async (change: () => Buffer) => {
      writeFileSync(join(path, ROWS_FILE), change());
      await expect(restore(path)).rejects.toThrow(/is damaged .*: use another backup/);
      expect(readdirSync(join(base, 'new'))).toEqual([`${STORE_FILE}.lock`]);
    };
    for (let i = 0; i < 20; i++) {
      await expectRefused(() => {
        const flipped = Buffer.from(rows);
        const at = Math.floor((i * (rows.length - 1)) / 19);
        flipped.writeUInt8(flipped.readUInt8(at) ^ (1 << (i % 8)), at);
        return flipped;
      });
    }
    await expectRefused(() => rows.subarray(0, -1));
    await expectRefused(() => Buffer.alloc(0));
    rmSync(join(path, MANIFEST_FILE));
    await expect(restore(path)).rejects.toThrow('is not a complete backup');
  });

  // @rule 40
  it('a backup whose manifest names no generation belongs to that of its rows', async () => {
    store.begin();
    store.writeMeta('topology', encodeTopology(inEpoch(7)));
    store.commit();
    const { path, manifest } = await makeBackup();
    writeFileSync(join(path, MANIFEST_FILE), JSON.stringify({ ...manifest, founding: undefined }));
    expect(await findBackup(path)).toMatchObject({ parts: [{ generation: GENERATION }] });
  });

  it('a backup of a later format or with an invalid manifest is refused', async () => {
    const { path, manifest } = await makeBackup();
    const writeManifest = (content: unknown) =>
      writeFileSync(join(path, MANIFEST_FILE), JSON.stringify(content));
    writeManifest({ ...manifest, format: 99 });
    await expect(restore(path)).rejects.toThrow('restore it with the version that made it');
    for (const wrong of [null, [], { ...manifest, rows: -1 }, { ...manifest, clusterMark: undefined }]) {
      writeManifest(wrong);
      await expect(restore(path)).rejects.toThrow('is damaged');
    }
    writeManifest({ ...manifest, rows: manifest.rows + 1 });
    await expect(restore(path)).rejects.toThrow('row count differs');
  });

  it.skipIf(!canMount)('a restore either completes or is refused, for any amount of free space', async () => {
    const { path } = await makeBackup();
    const outcomes = new Set<string>();
    for (let kiB = 200; kiB <= 1_000; kiB += 50) {
      spawnSync('mount', ['-o', `remount,size=${kiB}k`, small]);
      const outcome = await restore(path, small).then(
        () => 'restored',
        (error: unknown) => (error instanceof BackupUnusable ? 'refused' : String(error)),
      );
      outcomes.add(outcome);
      if (outcome === 'restored') {
        const restoredStore = open(small);
        expect(restoredStore.count('rows')).toBe(KEYS.length);
        restoredStore.close();
      }
      const files = readdirSync(small);
      for (const file of files) rmSync(join(small, file));
      if (outcome === 'refused') expect(files).toEqual([`${STORE_FILE}.lock`]);
    }
    spawnSync('mount', ['-o', 'remount,size=256k', small]);
    expect([...outcomes]).toEqual(['refused', 'restored']);
  });

  it.each([STORE_FILE, `${STORE_FILE}-wal`])(
    'a restore is refused if the data directory contains %s',
    async (file) => {
      const { path } = await makeBackup();
      const dataDir = join(base, 'new');
      mkdirSync(dataDir);
      writeFileSync(join(dataDir, file), 'old');
      await expect(restore(path)).rejects.toThrow('a store already exists');
      expect(readdirSync(dataDir)).toEqual([file, `${STORE_FILE}.lock`].toSorted());
    },
  );
});

describe('scheduling and retention of backups', () => {
  it('retention keeps the newest backups and leaves other nodes’ backups alone', async () => {
    const directory = join(base, 'backups');
    const others = ['a-b-2026-12-17T060000Z', 'notes', '.a-2026-12-16T060000Z.part'];
    for (const other of others) mkdirSync(join(directory, other), { recursive: true });
    vi.useFakeTimers({ toFake: ['Date'] });
    const pod = backups();
    for (let day = 1; day <= 4; day++) {
      vi.setSystemTime(new Date(`2026-12-0${day}T06:00:00Z`));
      await makeBackup(pod);
    }
    await vi.waitUntil(() => readdirSync(directory).length === 5, { timeout: 5_000, interval: 5 });
    expect(readdirSync(directory).toSorted()).toEqual(
      ['a-2026-12-03T060000Z', 'a-2026-12-04T060000Z', ...others].toSorted(),
    );
  });

  it('backups started within one second are all complete and correctly ordered', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const pod = backups({ keep: 3 });
    for (const epoch of [1, 2, 3]) {
      pod.begin(inEpoch(epoch));
      await waitForEnd(pod);
    }
    const found = await backupsOfA();
    expect(found.map(({ manifest }) => manifest.epoch)).toEqual([1, 2, 3]);
    expect(logged.map(({ event }) => event)).toEqual(['backup_done', 'backup_done', 'backup_done']);
  });

  it('a backup is due when the last complete one is old enough, even after a restart', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const everyMs = 3_600_000;
    const first = backups({ everyMs });
    await vi.waitUntil(() => first.schedule === 'due', { timeout: 5_000, interval: 5 });
    beginPart(first, inEpoch(1), {
      id: '1',
      stampMs: Date.now(),
      nodes: ['a'],
      generation: GENERATION,
      replicas: 1,
    });
    await vi.waitUntil(() => first.last?.completeMs, { timeout: 5_000, interval: 5 });
    const next = backups({ everyMs });
    await vi.waitUntil(() => next.state.lastCompleteMs > 0, { timeout: 5_000, interval: 5 });
    expect(first.schedule).toBe('later');
    expect(next.schedule).toBe('later');
    vi.setSystemTime(new Date('2026-12-17T06:31:00Z'));
    expect(first.schedule).toBe('soon');
    vi.setSystemTime(new Date('2026-12-17T07:01:00Z'));
    await expect.poll(() => [first.schedule, next.schedule]).toEqual(['due', 'due']);
  });

  it('retention keeps the last backup of a limited number of earlier disks', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const directory = join(base, 'backups');
    for (let disk = 1; disk <= 5; disk++) {
      const another = open(join(base, `disk-${disk}`));
      const pod = backups({ store: another, keep: 1 });
      for (const hour of [1, 2]) {
        vi.setSystemTime(new Date(`2026-12-0${disk}T0${hour}:00:00Z`));
        pod.begin(inEpoch(1));
        await waitForEnd(pod);
      }
      another.close();
    }
    const left = ['a-2026-12-04T020000Z', 'a-2026-12-05T020000Z'];
    await vi.waitUntil(() => readdirSync(directory).length === left.length, { timeout: 5_000, interval: 5 });
    expect(readdirSync(directory).toSorted()).toEqual(left);
  });

  it('backups continue after the clock is set back, and retention keeps the one made last', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    vi.setSystemTime(new Date('2027-12-17T06:00:00Z'));
    const everyMs = 3_600_000;
    await makeBackup(backups({ everyMs, keep: 1 }));
    vi.setSystemTime(new Date('2026-12-17T06:00:00Z'));
    const next = backups({ everyMs, keep: 1 });
    await vi.waitUntil(() => next.schedule === 'due', { timeout: 5_000, interval: 5 });
    const { manifest } = await makeBackup(next);
    expect(manifest.begun.slice(0, 10)).toBe('2026-12-17');
    expect(next.schedule).toBe('soon');
    await vi.waitUntil(() => readdirSync(join(base, 'backups')).length === 1, {
      timeout: 5_000,
      interval: 5,
    });
    expect(await backupsOfA()).toMatchObject([{ manifest }]);
  });

  it('a backup interrupted by a stop leaves nothing behind, and the next one completes', async () => {
    const pod = backups();
    pod.begin(inEpoch(1));
    await vi.waitUntil(() => pod.state.copied > 0, { timeout: 5_000, interval: 1 });
    pod.stop();
    await vi.waitUntil(() => readdirSync(join(base, 'backups')).length === 0, {
      timeout: 5_000,
      interval: 5,
    });
    expect(logged).toEqual([]);
    expect((await makeBackup()).manifest.rows).toBe(KEYS.length);
  });

  it.skipIf(!canMount)(
    'a backup on a full volume fails, reports the reason, and frees its space',
    async () => {
      store.begin();
      for (const key of keysOf(6_000)) putRow(store, key, stateWith(4));
      store.commit();
      const pod = backups({ directory: small });
      pod.begin(inEpoch(1));
      await waitForEnd(pod);
      expect(pod.state).toMatchObject({ status: 'failed', lastCompleteMs: 0 });
      expect(pod.state.reason).toContain('ENOSPC');
      expect(logged).toMatchObject([{ level: 'alarm', event: 'backup_failed' }]);
      await expect.poll(() => readdirSync(small)).toEqual([]);
    },
  );

  it('a directory that cannot be written is reported at the start, before any backup is due', async () => {
    // Permission bits would not stop root, but a link to nowhere lists as empty and takes no entry.
    symlinkSync(join(base, 'nowhere', 'deeper'), join(base, 'link'));
    const podBackups = backups({ directory: join(base, 'link') });
    await vi.waitUntil(() => podBackups.state.status === 'failed', { timeout: 10_000, interval: 5 });
    expect(podBackups.state.reason).toMatch(/^user \d+ cannot write to the backup directory/);
    expect(logged).toMatchObject([{ level: 'alarm', event: 'backup_failed' }]);
  });

  it('a backup to an impossible directory fails without affecting the pod', async () => {
    const directory = join(base, 'data', STORE_FILE, 'no');
    const pod = backups({ directory });
    pod.begin(inEpoch(1));
    await waitForEnd(pod);
    expect(pod.state).toMatchObject({ status: 'failed' });
    expect(existsSync(directory)).toBe(false);
  });
});

describe('cluster backups', () => {
  const NAME = '2026-12-17T060000Z';
  const groupAt = (day: number, fields: Partial<BackupGroup> = {}): BackupGroup => ({
    id: `id-${day}`,
    stampMs: Date.parse(`2026-12-${day}T06:00:00Z`),
    nodes: ['a', 'b'],
    generation: GENERATION,
    replicas: 1,
    ...fields,
  });
  const podOf = (node: string, options = {}) =>
    backups({ origin: { cluster: 'test', clusterMark: 'ab', node }, ...options });
  async function makePart(pod: PodBackups, group: BackupGroup | undefined): Promise<void> {
    if (group === undefined) pod.begin(inEpoch(7));
    else beginPart(pod, inEpoch(7), group);
    await waitForEnd(pod);
  }
  const listed = async () =>
    worthListing((await catalog().list()).backups).map(({ name, missing }) => [name, ...missing]);

  it('a cluster backup is refused until all its parts exist, and then restores the keys of all', async () => {
    const location = join(base, 'backups', NAME);
    await expect(restore(location)).rejects.toThrow(
      `has no cluster backup named ${NAME}; this machine sees no complete backup there`,
    );
    await makePart(podOf('a'), groupAt(17));
    expect(await listed()).toEqual([[NAME, 'b']]);
    await expect(restore(location)).rejects.toThrow(
      `${location} is incomplete, because it has no usable part of b`,
    );
    const other = open(join(base, 'other'));
    fill(other, keysOf(2_500).slice(1_500));
    await makePart(podOf('b', { store: other }), groupAt(17));
    other.close();
    expect(await listed()).toEqual([[NAME]]);
    expect(await restore(location)).toBe(2_500);
    rmSync(join(base, 'backups', `b-${NAME}`, ROWS_FILE));
    await expect(restore(location, join(base, 'second'))).rejects.toThrow(`b-${NAME} is damaged`);
    expect(readdirSync(join(base, 'second'))).toEqual([`${STORE_FILE}.lock`]);
  });

  it('parts with the same name are no cluster backup unless their nodes started together', async () => {
    await makePart(podOf('a'), groupAt(17));
    await makePart(podOf('b'), groupAt(17, { id: 'another' }));
    expect(await listed()).toEqual([
      [NAME, 'b'],
      [NAME, 'a'],
    ]);
  });

  it.each([
    [1, ['a']],
    [3, []],
  ])('with N=%i, corrupt rows on one node leave a cluster backup lacking %j', async (replicas, missing) => {
    for (const node of ['a', 'b']) await makePart(podOf(node), groupAt(17, { replicas }));
    const file = join(base, 'backups', `a-${NAME}`, MANIFEST_FILE);
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), damaged: 1 }));
    expect(await listed()).toEqual([[NAME, ...missing]]);
  });

  /** Returns the schedule of a node that makes first backups, once it has looked at the location. */
  async function firstSchedule(options = {}): Promise<string> {
    const pod = podOf('a', { makesFirst: true, ...options });
    await vi.waitUntil(() => pod.last, { timeout: 10_000, interval: 5 });
    return pod.schedule;
  }

  it('without a schedule, a first backup is due until the location has a complete one', async () => {
    expect(await firstSchedule({ makesFirst: false })).toBe('later');
    expect(await firstSchedule()).toBe('first');
    await makePart(podOf('a'), groupAt(17));
    expect(await firstSchedule()).toBe('first');
    await makePart(podOf('b'), groupAt(17));
    expect(await firstSchedule()).toBe('later');
  });

  it('no first backup is due in a location that has, or may have, backups of another generation', async () => {
    const repository = new Directory(join(base, 'backups'));
    vi.spyOn(repository, 'list').mockRejectedValue(new Error('no answer'));
    expect(await firstSchedule({ repository })).toBe('later');
    await makePart(podOf('b'), undefined);
    const [part] = (await catalog().list()).backups;
    const file = join(base, 'backups', part?.folder ?? '', MANIFEST_FILE);
    writeFileSync(file, JSON.stringify({ ...part?.manifest, founding: 'ff'.repeat(16) }));
    expect(await firstSchedule()).toBe('later');
    writeFileSync(file, '{');
    expect(await firstSchedule()).toBe('later');
  });

  it('a first backup that stays incomplete is repeated once, after five minutes', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const pod = podOf('a', { makesFirst: true });
    await vi.waitUntil(() => pod.last, { timeout: 10_000, interval: 5 });
    await makePart(pod, groupAt(17));
    expect(pod.schedule).toBe('later');
    vi.advanceTimersByTime(5 * 60_000);
    expect(pod.schedule).toBe('first');
    await makePart(pod, groupAt(18));
    vi.advanceTimersByTime(5 * 60_000);
    expect(pod.schedule).toBe('later');
  });

  it('a cluster backup that corrupt rows have spoiled names them, and is repeated once', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const memory = new MemoryStore();
    fill(memory, KEYS);
    const corrupt = KEYS.slice(0, 2).map((key) => locate(key));
    for (const at of corrupt) memory.damage('rows', at);
    const onListed = vi.fn<PodBackupsOptions['onListed']>();
    const pod = podOf('a', { store: memory, everyMs: 86_400_000, onListed });
    const scheduleAfter = async (day: number) => {
      const group = groupAt(day, { nodes: ['a'] });
      vi.setSystemTime(group.stampMs);
      await makePart(pod, group);
      pod.list({ role: 'coordinator', name: 'p' }, day);
      await vi.waitUntil(() => onListed.mock.lastCall?.[1].id === day);
      vi.setSystemTime(group.stampMs + 6 * 60_000);
      return pod.schedule;
    };
    expect(await scheduleAfter(17)).toBe('due');
    expect(new Set(pod.takeSuspects())).toEqual(
      new Set(corrupt.map(({ prefix }) => ({ table: 'rows', prefix }))),
    );
    expect(pod.takeSuspects()).toEqual([]);
    await expect(restore(join(base, 'backups', NAME))).rejects.toThrow(
      'is incomplete, because the backup lacks 2 rows that were corrupt on a;',
    );
    expect(await scheduleAfter(18)).toBe('soon');
    expect(pod.corruptRows).toBe(2);
    const restarted = podOf('a');
    await expect.poll(() => restarted.corruptRows).toBe(2);
  });

  it('a backup during which a reap round ended is no part of a cluster backup', async () => {
    const pod = podOf('a');
    beginPart(pod, inEpoch(7), groupAt(17, { nodes: ['a'] }));
    const topology = { ...topologyOf(['a']), epoch: 9 };
    const reaped = { atMs: 0, expiredMs: 0, epochs: topology.owners.map(() => 7) };
    store.begin();
    store.writeMeta('topology', encodeTopology({ ...topology, reaped }));
    store.commit();
    await waitForEnd(pod);
    expect(pod.state.status).toBe('done');
    expect(await listed()).toEqual([]);
  });

  it('a backup that is stuck lets its node delete again, and is then no part of a cluster backup', async () => {
    const pod = podOf('a');
    beginPart(pod, inEpoch(7), groupAt(17, { nodes: ['a'] }));
    pod.hold.tick(0);
    pod.hold.tick(600_000);
    expect(pod.hold.keepsHints).toBe(true);
    pod.hold.tick(601_000);
    expect(pod.hold.keepsRows).toBe(false);
    await waitForEnd(pod);
    expect(pod.state.status).toBe('done');
    expect(await listed()).toEqual([]);
  });

  it('a torn backup is reported, is repeated once, and displaces no complete one', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    store.begin();
    recordTransactions(store);
    store.commit();
    const onListed = vi.fn<PodBackupsOptions['onListed']>();
    const pod = podOf('a', { keep: 1, everyMs: 86_400_000, onListed });
    const scheduleAfter = async (day: number, snapshot?: Snapshot) => {
      const group = groupAt(day, { nodes: ['a'] });
      vi.setSystemTime(group.stampMs);
      pod.hold.snapshot = snapshot;
      await makePart(pod, group);
      pod.list({ role: 'coordinator', name: 'p' }, day);
      await vi.waitUntil(() => onListed.mock.lastCall?.[1].id === day);
      vi.setSystemTime(group.stampMs + 6 * 60_000);
      return pod.schedule;
    };
    const { stampMs } = groupAt(17);
    expect(await scheduleAfter(17, new Snapshot(0, stampMs, startOf(store)))).toBe('later');
    expect(await scheduleAfter(18)).toBe('due');
    expect(onListed.mock.lastCall?.[1].torn).toEqual([1]);
    expect(await scheduleAfter(19)).toBe('soon');
    await expect.poll(listed, { timeout: 10_000 }).toEqual([[NAME], ['2026-12-19T060000Z']]);
    pod.list({ role: 'coordinator', name: 'p' }, 0);
    await vi.waitUntil(() => onListed.mock.lastCall?.[1].id === 0);
    expect(pod.schedule).toBe('soon');
    expect(pod.last).toMatchObject({ completeMs: stampMs, attempts: { tornMs: groupAt(19).stampMs } });
    expect(logged.filter(({ event }) => event === 'backup_torn')).toHaveLength(2);
  });

  it('a node finds the data of an earlier cluster of its name, even with another secret', async () => {
    const hasEarlierData = async (cluster: string) => {
      const pod = backups({ origin: { cluster, clusterMark: 'cd', node: 'z' } });
      await vi.waitUntil(() => pod.hasEarlierData !== undefined, { interval: 5 });
      return pod.hasEarlierData;
    };
    expect(await hasEarlierData('test')).toBe(false);
    await makeBackup();
    expect(await hasEarlierData('test')).toBe(true);
    expect(await hasEarlierData('other')).toBe(false);
  });

  it('a node that cannot read its backups does not take that for none, and looks again', async () => {
    await makeBackup();
    const repository = new Directory(join(base, 'backups'));
    vi.spyOn(repository, 'list').mockRejectedValueOnce(new Error('the store is down'));
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    const pod = backups({ repository });
    await vi.advanceTimersByTimeAsync(0);
    expect(pod.hasEarlierData).toBeUndefined();
    expect(pod.state.reason).toBe('the store is down');
    await vi.advanceTimersByTimeAsync(5_000);
    vi.useRealTimers();
    await expect.poll(() => [pod.hasEarlierData, pod.state.status]).toEqual([true, 'none']);
  });

  it('only a store without data that has never seen a cluster makes way for a restore', async () => {
    const isRemoved = async (name: string, prepare: (each: SqliteStore) => void) => {
      const each = open(join(base, name));
      prepare(each);
      each.close();
      await removeBlankStore(join(base, name));
      return !existsSync(join(base, name, STORE_FILE));
    };
    const withMeta = (name: string) => (each: SqliteStore) => {
      each.begin();
      each.writeMeta(name, Uint8Array.of(1));
      each.commit();
    };
    expect(await isRemoved('blank', () => undefined)).toBe(true);
    expect(await isRemoved('rows', (each) => fill(each, keysOf(1)))).toBe(false);
    for (const name of ['topology', 'signature']) expect(await isRemoved(name, withMeta(name))).toBe(false);
  });
});
