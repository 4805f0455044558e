import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { OptionError, readOptions } from '@circlet/shared/config/options.ts';
import { DEPARTED_FILE } from './departure.ts';
import { engineFor } from './engines/data-directory.ts';
import { restoreOptions } from './options.ts';

export const DOWNGRADE_HELP = `downgrade [--data-dir DIR]
      Convert the store of a stopped node to format 5, which earlier releases can open (docs/operations/upgrading.md).`;

const PROGRESS_EVERY_MS = 5_000;

/** It can be interrupted at any point, and goes on from there the next time. */
export async function downgrade(args: readonly string[]): Promise<void> {
  const { dataDir } = readOptions({ dataDir: restoreOptions.dataDir }, args, process.env);
  const engine = engineFor(dataDir);
  const { files } = engine;
  const path = join(dataDir, files.name);
  // An init container also runs on a new volume, and on that of a node that has left.
  // A new volume lacks even the data directory.
  const folder = [dataDir, dirname(dataDir)].find((each) => existsSync(each));
  if (
    folder !== undefined &&
    readdirSync(folder).every((name) => ['lost+found', DEPARTED_FILE].includes(name))
  )
    return void process.stdout.write(`${dataDir} has no store to convert\n`);
  if (!existsSync(path))
    throw new OptionError(`${dataDir} has no ${files.name}: name the directory of one storage node`);
  const { downgrade: convert } = await engine.load();
  if (convert === undefined)
    throw new OptionError(
      `earlier releases lack the ${engine.name} engine: first refill this node with --engine sqlite (docs/operations/engines.md)`,
    );
  let shownMs = performance.now();
  const format = convert(path, (done) => {
    if (performance.now() - shownMs < PROGRESS_EVERY_MS) return;
    shownMs = performance.now();
    process.stderr.write(`${done}\n`);
  });
  process.stdout.write(`${path} has format ${format}\n`);
}
