// @rule 20
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { works } from '../../testing/sqlite/programs.ts';
import { bytes, inTransaction } from '../../testing/store-conformance.ts';
import { RING_END } from '../core/store/store.ts';
import type { Engine } from '../engines/engine.ts';
import { sqliteEngine } from './sqlite-engine.ts';
import { HostSlices } from '../engines/host-slices.ts';
import { Reserve } from '../engines/durable/reserve.ts';
import { SqliteStore } from './sqlite-store.ts';
import { spaceOf } from './store-space.ts';

const volume = join(temporaryFolder(), 'volume');
mkdirSync(volume);
const MOUNT = ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', volume];
const canMount = works('the reserve is not tried', 'mount', ...MOUNT);
if (canMount) execFileSync('umount', [volume]);

const TOMBSTONE_BYTES = 120;
const at = (i: number) => ({ prefix: Math.floor(((i * Math.SQRT1_2) % 1) * RING_END), key: bytes(`k${i}`) });

function addForeignFile(): void {
  const { bavail, bsize } = statfsSync(volume);
  appendFileSync(join(volume, 'foreign'), new Uint8Array(bavail * bsize));
}

describe.skipIf(!canMount)('the reserve of a volume', () => {
  let engine: Engine;
  let events: string[];

  function start(): void {
    engine = sqliteEngine({ dataDir: volume, cacheKiB: 1024 })(({ event }) => events.push(event));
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
    execFileSync('mount', MOUNT);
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
        expect(engine.store.hasRoomFor('deletes')).toBe(true);
        first = write(first, TOMBSTONE_BYTES, (i) => i < end);
        await vi.advanceTimersByTimeAsync(20_000);
        expect(events.at(-1)).toBe('disk_has_room');
        expect(
          engine.store.scan('rows', undefined, end + 1).filter(({ kind }) => kind === 'found'),
        ).toHaveLength(end);
      }
    },
  );

  it.each(['running', 'stopped'])(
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

  it('a store whose commit found no space takes deletes again by itself, and values when the space is back', async () => {
    write(0, 20_000, (i) => i < 100);
    addForeignFile();
    engine.store.begin();
    expect(() => {
      try {
        write(100, 1_000_000, (i) => i < 110);
      } catch (error) {
        engine.isFatal(error);
        throw error;
      }
    }).toThrow('full');
    engine.store.rollback();
    expect(engine.store.readOnly).toBe(true);
    await vi.advanceTimersByTimeAsync(5_000);
    expect(engine.store.hasRoomFor('deletes')).toBe(true);
    rmSync(join(volume, 'foreign'));
    await vi.advanceTimersByTimeAsync(1_000);
    expect(hasRoom()).toBe(true);
  });

  it('a store learns of a quota from a failed write, and forgets it when it is raised', () => {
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
  });
});
