// @rule 20
import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { works } from '../../../testing/durable/programs.ts';
import { bytes, inTransaction } from '../../../testing/store-conformance.ts';
import { ENGINES } from '../../../testing/durable/engines.ts';
import { RING_END } from '../../core/store/store.ts';
import { SqliteStore } from '../../sqlite/sqlite-store.ts';
import { spaceOf } from '../../sqlite/store-space.ts';
import type { Engine } from '../engine.ts';
import { HostSlices } from '../host-slices.ts';
import { Reserve } from './reserve.ts';

const directory = temporaryFolder();
let volume = mkdtempSync(join(directory, 'volume-'));
const mountOf = (mib: number) => ['-t', 'tmpfs', '-o', `size=${mib}m`, 'tmpfs', volume];
const canMount = works('the reserve is not tried', 'mount', ...mountOf(8));
if (canMount) execFileSync('umount', [volume]);

const TOMBSTONE_BYTES = 120;
const at = (i: number) => ({ prefix: Math.floor(((i * Math.SQRT1_2) % 1) * RING_END), key: bytes(`k${i}`) });

function addForeignFile(): void {
  const { bavail, bsize } = statfsSync(volume);
  appendFileSync(join(volume, 'foreign'), new Uint8Array(bavail * bsize));
}

/** Runs the engine's timers until the check passes. Its compactions take real time. */
async function eventually(check: () => void): Promise<void> {
  const step = async () => {
    await vi.advanceTimersByTimeAsync(1_000);
    check();
  };
  await vi.waitFor(step, { interval: 5, timeout: 60_000 });
}

describe.skipIf(!canMount).each(ENGINES)('the reserve of a volume under $name', (tested) => {
  // Each volume has room for about 6 MiB of rows.
  const volumeMib = tested.name === 'sqlite' ? 8 : 160;
  let engine: Engine;
  let events: string[];

  function start(): void {
    engine = tested.start(volume, events);
    const slices = new HostSlices((name) => slices.grant(name, { rows: 256, bytes: 2 ** 20 }));
    engine.startMaintenance(slices, (error) => events.push(String(error)));
  }

  /** Writes rows in groups of 32, as long as `goesOn`. Returns the number of the next row. */
  function write(first: number, rowBytes: number, goesOn: (i: number) => boolean): number {
    let i = first;
    while (goesOn(i)) {
      engine.store.begin();
      for (const end = i + 32; i < end && goesOn(i); i++)
        engine.store.put('rows', at(i), new Uint8Array(rowBytes).fill(1));
      engine.commit(false);
    }
    return i;
  }
  const hasRoom = () => engine.store.hasRoomFor('values');

  beforeEach(() => {
    // Within one process, RocksDB refuses a path at which it has failed to close.
    volume = mkdtempSync(join(directory, 'volume-'));
    execFileSync('mount', mountOf(volumeMib));
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    events = [];
    start();
  });
  afterEach(() => {
    engine.close();
    vi.useRealTimers();
    execFileSync('umount', ['--lazy', volume]);
  });

  it.each([250, 1_100, 20_000, 1_000_000])(
    'a store that rows of %i bytes have filled has room again when they become tombstones, twice',
    async (rowBytes) => {
      for (let round = 0, first = 0; round < 2; round++) {
        const end = write(first, rowBytes, hasRoom);
        expect((end - first) * rowBytes).toBeGreaterThan(1.5e6);
        expect(events.at(-1)).toBe('disk_full');
        expect(engine.availableBytes()).toBeLessThan((volumeMib * 2 ** 20) / 4);
        expect(engine.store.hasRoomFor('deletes')).toBe(true);
        first = write(first, TOMBSTONE_BYTES, (i) => i < end);
        await vi.advanceTimersByTimeAsync(20_000);
        await eventually(() => expect(events.at(-1)).toBe('disk_has_room'));
        expect(
          engine.store.scan('rows', undefined, end + 1).filter(({ kind }) => kind === 'found'),
        ).toHaveLength(end);
      }
    },
  );

  it.each(['running', 'stopped'])(
    'a store whose volume another program has filled while it was %s keeps its rows, and writes again when there is room',
    async (state) => {
      write(0, 20_000, (i) => i < 100);
      if (state === 'stopped') engine.close();
      addForeignFile();
      if (state === 'stopped') start();
      for (let i = 0; i < 6; i++) {
        await vi.advanceTimersByTimeAsync(1_000);
        addForeignFile();
      }
      expect(events).toEqual(['disk_full']);
      expect(engine.store.scan('rows', undefined, 200)).toHaveLength(100);
      rmSync(join(volume, 'foreign'));
      await eventually(() => expect(hasRoom()).toBe(true));
      expect(write(100, 20_000, hasRoom)).toBeGreaterThan(150);
    },
  );

  // A compaction needs free space, so RocksDB frees nothing until that program gives some back.
  it.each(tested.name === 'sqlite' ? ['running', 'stopped'] : [])(
    'a store frees its rows after another program has filled the volume while it was %s',
    async (state) => {
      write(0, 20_000, (i) => i < 200);
      if (state === 'stopped') engine.close();
      addForeignFile();
      if (state === 'stopped') start();
      for (let i = 0; i < 5; i++) {
        await vi.advanceTimersByTimeAsync(1_000);
        addForeignFile();
      }
      expect(events).toEqual(['disk_full']);
      write(0, TOMBSTONE_BYTES, (i) => i < 200);
      await vi.advanceTimersByTimeAsync(10_000);
      expect(write(200, 20_000, hasRoom)).toBeGreaterThan(250);
    },
  );

  it.each(tested.name === 'sqlite' ? [20_000] : [])(
    'a store without room for copies frees its rows if another program fills the volume just after the last one, of %i bytes',
    async (rowBytes) => {
      let end = write(0, rowBytes, hasRoom);
      while (engine.store.hasRoomFor('copies')) {
        await vi.advanceTimersByTimeAsync(1_000);
        end = write(end, rowBytes, (i) => i === end);
      }
      // The last row is only in the WAL, so the checkpoint needs space.
      addForeignFile();
      await vi.advanceTimersByTimeAsync(1_000);
      for (let row = 0; row < end; row++) write(row, TOMBSTONE_BYTES, (i) => i === row);
      await eventually(() => expect(hasRoom()).toBe(true));
    },
  );

  it.each(tested.name === 'rocksdb' ? [20_000] : [])(
    'a store that could not create a file asks for a restart once it can, and then has its rows of %i bytes',
    async (rowBytes) => {
      const { files, ffree } = statfsSync(volume);
      execFileSync('mount', ['-o', `remount,nr_inodes=${files - ffree}`, volume]);
      let written = 0;
      try {
        write(0, rowBytes, (i) => (written = i) < 2_000);
      } catch (error) {
        expect(engine.isFatal(error)).toBe(false);
      }
      engine.store.rollback();
      await vi.advanceTimersByTimeAsync(5_000);
      expect(events.join()).not.toContain('restart');
      execFileSync('mount', ['-o', `remount,nr_inodes=${files}`, volume]);
      await eventually(() => expect(events.join()).toContain('RocksDB needs a restart'));
      // The process would exit, and the library would then release the files, so a copy stands in for them.
      const copy = temporaryFolder();
      cpSync(volume, copy, { recursive: true });
      const restarted = tested.start(copy);
      expect(restarted.store.count('rows')).toBeGreaterThanOrEqual(written - 32);
      expect(restarted.store.hasRoomFor('values')).toBe(true);
      restarted.close();
    },
  );

  it('a store whose commit found no space takes values again when the space is back', async () => {
    write(0, 20_000, (i) => i < 100);
    addForeignFile();
    engine.store.begin();
    expect(() => {
      try {
        write(100, 1_000_000, (i) => i < 130);
      } catch (error) {
        engine.isFatal(error);
        throw error;
      }
    }).toThrow('full');
    engine.store.rollback();
    expect(engine.store.readOnly).toBe(true);
    await vi.advanceTimersByTimeAsync(5_000);
    if (tested.name === 'sqlite') expect(engine.store.hasRoomFor('deletes')).toBe(true);
    rmSync(join(volume, 'foreign'));
    await eventually(() => expect(hasRoom()).toBe(true));
    write(200, 20_000, (i) => i < 201);
    engine.close();
    start();
    expect(engine.store.get('rows', at(99)).kind).toBe('found');
    expect(engine.store.get('rows', at(200)).kind).toBe('found');
    expect(events).not.toContain('store_set_aside');
  });
});

it.skipIf(!canMount)(
  'a store learns of a quota from a failed write, and forgets it when it is raised',
  () => {
    execFileSync('mount', mountOf(8));
    onTestFinished(() => void execFileSync('umount', ['--lazy', volume]));
    const path = join(volume, 'quota.sqlite');
    const store = new SqliteStore({ path, cacheKiB: 1024, checkpointFrames: 32 });
    const reserve = new Reserve(store, spaceOf(store, path), path);
    const reported = { totalBytes: 1e12, freeBytes: 1e12 };
    reserve.measure(() => reported);
    expect(() => {
      for (let i = 0; ; i++) inTransaction(store, () => store.put('rows', at(i), new Uint8Array(20_000)));
    }).toThrow('full');
    store.rollback();
    reserve.onFailedWrite(reported);
    reserve.measure(() => reported);
    for (let i = 1_000; reserve.hasRoomFor('copies'); i++) {
      inTransaction(store, () => store.put('rows', at(i), new Uint8Array(20_000)));
      reserve.measure(() => reported);
    }
    reserve.probeQuota();
    reserve.measure(() => reported);
    expect(reserve.isFull).toBe(true);
    expect(store.canWrite(200_000)).toBe(true);
    execFileSync('mount', ['-o', 'remount,size=32m', volume]);
    reserve.probeQuota();
    reserve.measure(() => reported);
    expect(reserve.isFull).toBe(false);
    reserve.close();
    store.close();
  },
);
