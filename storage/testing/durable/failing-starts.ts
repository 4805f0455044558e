import { accessSync, cpSync, existsSync, rmSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { must } from '@circlet/shared/assert.ts';
import { engineFor } from '../../src/engines/data-directory.ts';
import { markDamage } from '../../src/engines/durable/damage.ts';
import { storedWrites } from './committer.ts';
import { ENGINES, type TestedEngine } from './engines.ts';

/**
 * A child process for `fail-calls.c`. It starts an engine on a copy of a data directory, and reads its rows, while the
 * first system call fails. Then it does so with the second call, and so on:
 *
 *     node failing-starts.ts IMAGE WRITES ERRNO LASTING
 *
 * After each attempt, it starts the engine again without a fault, and prints an {@link Attempt}.
 */
export interface Attempt {
  /** The message with which the node would exit. */
  readonly error: string | undefined;
  /** The events of both starts. */
  readonly events: readonly string[];
  /** What the second start has found. */
  readonly disk: string;
  readonly writes: number;
  readonly mayHaveLostCommits: boolean;
}

const [image = '', writes = '0', code = '', lasting = '0'] = process.argv.slice(2);
const errno = constants.errno[code as keyof typeof constants.errno];
const failCall = (call: number, directory: string) =>
  existsSync(`/fail-calls/${call}/${errno}/${lasting}${directory}`);

function engineIn(dataDir: string): TestedEngine {
  const definition = engineFor(dataDir);
  return must(
    ENGINES.find((each) => each.definition === definition),
    'the engine is tested',
  );
}

function failingStart(call: number, dataDir: string, events: string[]): unknown {
  failCall(call, dataDir);
  try {
    const { start, definition, file } = engineIn(dataDir);
    const engine = start(dataDir, events);
    try {
      if (storedWrites(engine.store, Number(writes)).size < Number(writes))
        events.push('served without writes');
    } catch (error) {
      if (definition.isCorruption(error)) markDamage(join(dataDir, file), error);
      return `${dataDir}, in use: ${String(error)}`;
    }
    return undefined;
  } catch (error) {
    return error;
  }
}

/** Lets all calls pass again, and returns whether one has failed. */
function endFailure(): boolean {
  try {
    accessSync(`/fail-calls/0/${errno}/0/none`);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === code;
  }
}

/** RocksDB may still be deleting files. */
function copyWhole(from: string, to: string): void {
  try {
    cpSync(from, to, { recursive: true, filter: (path) => !path.endsWith('.reserve') });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    rmSync(to, { recursive: true });
    copyWhole(from, to);
  }
}

for (let call = 1; ; call++) {
  const [dataDir, again] = [`${image}-${call}-failing`, `${image}-${call}-again`];
  cpSync(image, dataDir, { recursive: true });
  const events: string[] = [];
  const failure = failingStart(call, dataDir, events);
  if (!endFailure()) process.exit();
  const error =
    failure instanceof Error ? (fileErrorText(failure) ?? failure.message) : (failure as string | undefined);
  // A node would exit here. This process still has the files open, so the next start gets copies.
  copyWhole(dataDir, again);
  const engine = engineIn(again).start(again, events);
  const { disk, mayHaveLostCommits } = engine.store;
  const found = { disk, mayHaveLostCommits, writes: storedWrites(engine.store, Number(writes)).size };
  engine.close();
  writeSync(1, `${JSON.stringify({ error, events, ...found } satisfies Attempt)}\n`);
  for (const each of [dataDir, again]) rmSync(each, { recursive: true });
}
