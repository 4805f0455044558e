import { spawnSync } from 'node:child_process';
import {
  cpSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { assert } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { TRIES_ALL } from '@circlet/shared/testing/cases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { locatorOf, valueOf } from '../../testing/durable/committer.ts';
import { ROCKS } from '../../testing/durable/engines.ts';
import { flipBitIn } from '../../testing/durable/flip.ts';
import { afterCut, restore, tracedProgram } from '../../testing/durable/power-cut.ts';
import { works } from '../../testing/durable/programs.ts';
import { bytes, everything, inTransaction } from '../../testing/store-conformance.ts';
import { markDamage } from '../engines/durable/damage.ts';
import { startDespiteDamage } from '../rescue.ts';

const directory = temporaryFolder();
const [image, small] = [join(directory, 'image'), join(directory, 'small')];
mkdirSync(small);
const canTrace = works('power cuts are not simulated', 'strace', '-V');
const canMount = works('a full disk is not tried', 'mount', '-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', small);
afterAll(() => {
  if (canMount) spawnSync('umount', [small]);
});

const filesIn = (folder: string) =>
  new Map(
    globSync('**', { cwd: folder })
      .filter((name) => statSync(join(folder, name)).isFile())
      .map((name) => [name, readFileSync(join(folder, name))]),
  );

function contentAfterStart(dataDir: string) {
  const engine = ROCKS.start(dataDir);
  const { store } = engine;
  const content = {
    disk: store.disk,
    vote: store.readMeta('epoch_vote'),
    rows: everything(store, 'rows', 500),
  };
  engine.close();
  return content;
}

let salvaged: ReturnType<typeof contentAfterStart>;

beforeAll(() => {
  const engine = ROCKS.start(image);
  inTransaction(engine.store, () => {
    for (let i = 0; i < 200; i++) engine.store.put('rows', locatorOf(i), valueOf(i));
    engine.store.writeMeta('epoch_vote', bytes('promised'));
  });
  engine.close();
  rmSync(join(image, 'store.rocksdb.reserve'));
  flipBitIn(image, 'value of 77;');
  markDamage(join(image, 'store.rocksdb'), 'as a read has found');
  cpSync(image, `${image}-salvaged`, { recursive: true });
  salvaged = contentAfterStart(`${image}-salvaged`);
  assert(
    salvaged.disk === engine.store.disk && salvaged.rows.join().includes('key 77=corrupt'),
    'it is salvaged',
  );
});

it.skipIf(!canTrace)('a salvage has the same result after a power cut at any moment', () => {
  const dataDir = join(directory, 'traced/data');
  cpSync(image, dataDir, { recursive: true });
  const calls = tracedProgram(join(directory, 'traced'), [
    join(import.meta.dirname, '../rescue-process.ts'),
    dataDir,
    'rocksdb',
  ]);
  expect(calls).toContainEqual({ kind: 'rename', file: 'store.rocksdb.copy', to: 'store.rocksdb' });
  const prng = new Prng(3);
  for (const [i, { kind }] of calls.entries()) {
    if (!TRIES_ALL && kind !== 'rename' && i % 5 > 0) continue;
    restore(dataDir, afterCut(calls, i + 1, prng, filesIn(image)));
    expect(contentAfterStart(dataDir), `cut after call ${i}`).toEqual(salvaged);
  }
});

it.skipIf(!canMount)('without room for the copy, a node keeps its store and says how much it needs', () => {
  cpSync(image, small, { recursive: true });
  const { bavail, bsize } = statfsSync(small);
  writeFileSync(join(small, 'filler'), new Uint8Array(bavail * bsize - 10 * 2 ** 20));
  const before = filesIn(join(small, 'store.rocksdb'));
  expect(() => ROCKS.start(small)).toThrow(/needs 6\d MiB of free space, and the volume has \d+ MiB/);
  expect(filesIn(join(small, 'store.rocksdb'))).toEqual(before);
  rmSync(join(small, 'filler'));
  expect(contentAfterStart(small)).toEqual(salvaged);
});

it("a node's own thread stays free during a salvage, and learns of its progress and its alarms", async () => {
  const dataDir = join(directory, 'in-child');
  cpSync(image, dataDir, { recursive: true });
  const seen: unknown[] = [];
  const content = await startDespiteDamage(ROCKS.definition, dataDir, () => contentAfterStart(dataDir), {
    onBegin: async () => setImmediate(() => seen.push('free')),
    onProgress: (percent) => seen.push(percent),
    log: ({ event }) => seen.push(event),
  });
  expect(content).toEqual(salvaged);
  expect([...seen.slice(0, 2), ...seen.slice(-2)]).toEqual([
    'free',
    'store_salvage_started',
    99,
    'store_salvaged',
  ]);
});
