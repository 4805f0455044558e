import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { damageBehind, markedDamage } from './engines/durable/damage.ts';
import type { DurableEngine } from './engines/durable/durable-engine.ts';
import { StoreUnusable } from './engines/errors.ts';
import type { RescueReport } from './rescue-process.ts';

const PROGRESS_EVERY_MS = 10_000;

export interface RescueObserver {
  readonly log: (entry: LogEvent) => void;
  /** Called before a rescue, which can take hours. */
  readonly onBegin: () => Promise<unknown>;
  readonly onProgress: (percent: number) => void;
}

/**
 * Does what `openDespiteDamage` does, but leaves the rescue to a child process. The engines' libraries block their thread,
 * and this process must go on responding to probes and signals.
 */
export async function startDespiteDamage<T>(
  engine: DurableEngine,
  dataDir: string,
  start: () => T,
  observer: RescueObserver,
): Promise<T> {
  const path = join(dataDir, engine.files.name);
  const marked = markedDamage(engine.files, path);
  if (marked !== undefined) await rescueInChild([dataDir, engine.name, marked], observer);
  try {
    return start();
  } catch (error) {
    await rescueInChild([dataDir, engine.name, damageBehind(engine, path, error)], observer);
    return start();
  }
}

async function rescueInChild(
  args: readonly string[],
  { log, onBegin, onProgress }: RescueObserver,
): Promise<void> {
  await onBegin();
  const program = fileURLToPath(new URL('./rescue-process.ts', import.meta.url));
  // A marker is read from a damaged disk, and an argument cannot hold every text.
  const words = args.map((arg) => arg.replaceAll('\0', '').slice(0, 4_096));
  const child = spawn(process.execPath, ['--max-semi-space-size=4', program, ...words], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close') as Promise<[number | null, NodeJS.Signals | null]>;
  const kill = () => child.kill('SIGKILL');
  process.once('exit', kill);
  let percent = 0;
  let failure: string | undefined;
  const timer = setInterval(
    () => log({ level: 'info', event: 'store_rescue_progress', fields: { percent } }),
    PROGRESS_EVERY_MS,
  );
  createInterface({ input: child.stdout }).on('line', (line) => {
    const report = JSON.parse(line) as RescueReport;
    if ('entry' in report) log(report.entry);
    else if ('failure' in report) ({ failure } = report);
    else {
      percent = Math.floor(100 * report.share);
      onProgress(percent);
    }
  });
  const [code, signal] = await closed.finally(() => {
    clearInterval(timer);
    process.off('exit', kill);
  });
  if (failure !== undefined) throw new StoreUnusable(failure);
  if (code !== 0)
    throw new Error(
      `the rescue of the store ended with ${signal ?? `status ${code}`}. The next start goes on with it`,
    );
}
