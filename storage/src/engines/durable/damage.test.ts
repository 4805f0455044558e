import { cpSync, globSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { locatorOf, storedWrites, valueOf } from '../../../testing/durable/committer.ts';
import { ENGINES } from '../../../testing/durable/engines.ts';
import { bytes, inTransaction } from '../../../testing/store-conformance.ts';
import { StoreOutdated } from '../../core/store/store.ts';
import { RocksStore } from '../../rocksdb/rocks-store.ts';
import type { Engine } from '../engine.ts';

const WRITES = 60;
const directory = temporaryFolder();

describe.each(ENGINES)('$name', ({ name, file, definition, open, start }) => {
  const images = { killed: join(directory, name, 'killed'), stopped: join(directory, name, 'stopped') };
  const dataDir = join(directory, name, 'damaged');
  let disk: string;

  // RocksDB gets a manifest with several changes, a table, and a WAL.
  beforeAll(async () => {
    const engine = start(images.stopped);
    const { store } = engine;
    disk = store.disk;
    for (let i = 0; i < WRITES; i++) {
      inTransaction(store, () => store.put('rows', locatorOf(i), valueOf(i)));
      if (store instanceof RocksStore && i % 20 === 19 && i < WRITES - 1)
        await store.database.compact({ from: Buffer.of(0), end: Buffer.of(255) });
    }
    cpSync(images.stopped, images.killed, { recursive: true });
    engine.close();
  });

  /** Starts a node's engine on a damaged copy, and reads all rows. One restart must deal with what that finds. */
  function verdictAfter(image: string, damaged: string, damage: (path: string) => void): string {
    rmSync(dataDir, { recursive: true, force: true });
    cpSync(image, dataDir, { recursive: true, filter: (path) => !path.endsWith('.reserve') });
    damage(join(dataDir, damaged));
    try {
      return verdictOn(start(dataDir));
    } catch (error) {
      if (!definition.isCorruption(error)) throw error;
      return verdictOn(start(dataDir));
    }
  }

  function verdictOn(engine: Engine): string {
    try {
      if (engine.store.disk !== disk || engine.store.mayHaveLostCommits) return 'noticed';
      if (engine.store.scan('rows', undefined, WRITES + 1).some(({ kind }) => kind === 'corrupt'))
        return 'noticed';
      return storedWrites(engine.store, WRITES).size === WRITES ? 'intact' : 'lost in silence';
    } catch (error) {
      engine.onFatalError(error);
      throw error;
    } finally {
      engine.close();
    }
  }

  const filesOf = (image: string) =>
    globSync('**', { cwd: image }).filter(
      (each) => statSync(join(image, each)).isFile() && !/\.(reserve|lock)$/.test(each),
    );

  it.each(['killed', 'stopped'] as const)(
    'a %s node notices if it has lost a write, whichever file is flipped, cut or deleted',
    (state) => {
      const prng = new Prng(5);
      const image = images[state];
      const verdicts = new Map<string, string>();
      for (const each of filesOf(image)) {
        const { size } = statSync(join(image, each));
        const attempt = (what: string, damage: (path: string) => void) =>
          verdicts.set(`${each} ${what}`, verdictAfter(image, each, damage));
        attempt('deleted', rmSync);
        if (size === 0) continue;
        for (let i = 0; i < cases(15); i++) {
          const [length, bit] = [
            i === 0 ? 0 : Math.floor(prng.next() * size),
            Math.floor(prng.next() * 8 * size),
          ];
          attempt(`cut at ${length}`, (path) => truncateSync(path, length));
          attempt(`flipped at bit ${bit}`, (path) => flip(path, bit));
        }
      }
      expect([...verdicts].filter(([, verdict]) => verdict === 'lost in silence')).toEqual([]);
      expect(new Set(verdicts.values())).toEqual(new Set(['intact', 'noticed']));
    },
  );

  // RocksDB takes type 5 for a record of a recycled WAL.
  it.each(name === 'rocksdb' ? [/\.log$/, /MANIFEST/] : [])(
    'a wrong type of the second record in %s is noticed',
    (pattern) => {
      const damaged = must(
        filesOf(images.killed).find((each) => pattern.test(each)),
        'the image has that file',
      );
      const flipType = (path: string) => flip(path, 8 * (7 + readFileSync(path).readUInt16LE(4) + 6) + 2);
      expect(verdictAfter(images.killed, damaged, flipType)).toBe('noticed');
    },
  );

  it('a second quarantine keeps the store of the first', () => {
    const folder = join(directory, name, 'twice');
    const asides = ['damaged', 'damaged-2'].map((end) => join(folder, `${file}.${end}`));
    for (const [round, aside] of asides.entries()) {
      const engine = start(folder);
      inTransaction(engine.store, () => engine.store.writeMeta('topology', bytes(aside)));
      engine.onFatalError(new StoreOutdated());
      engine.close();
      const events: string[] = [];
      const fresh = start(folder, events);
      expect(events).toEqual(['store_set_aside']);
      expect(fresh.store.readMeta('topology')).toBeUndefined();
      expect(fresh.quarantined).toEqual(asides.slice(0, round + 1));
      fresh.close();
    }
    for (const aside of asides) {
      const kept = open(aside);
      expect(kept.readMeta('topology')).toEqual(bytes(aside));
      kept.close();
    }
  });
});

function flip(path: string, bit: number): void {
  const content = readFileSync(path);
  content[bit >> 3] = (content[bit >> 3] ?? 0) ^ (1 << (bit & 7));
  writeFileSync(path, content);
}
