import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { AtomicBucket, Entry } from 'circlet/client';

export interface Job<Body> {
  /** When a worker may take the job, in milliseconds since 1970. */
  readonly dueAt: number;
  readonly tries: number;
  readonly body: Body;
}

export function job<Body>(body: Body, delayMs = 0): Job<Body> {
  return { dueAt: Date.now() + delayMs, tries: 0, body };
}

function isJob(value: Partial<Job<unknown>> | null): boolean {
  return typeof value?.dueAt === 'number' && typeof value.tries === 'number';
}

const logError = (error: unknown): void => void process.stderr.write(`${inspect(error)}\n`);

/** Runs due jobs until the signal fires, and then waits for those that have begun. */
export async function work<Body>(
  jobs: AtomicBucket<Job<Body>>,
  run: (body: Body, tries: number) => Promise<void>,
  signal: AbortSignal,
  { concurrency = 8, leaseMs = 30_000, retryMs = 1_000, onError = logError } = {},
): Promise<void> {
  const waiting = new Map<string, Entry<Job<Body>>>();
  const ended = new AbortController();

  async function runOne(id: string, entry: Entry<Job<Body>>): Promise<void> {
    const { body } = entry.value;
    const tries = entry.value.tries + 1;
    const dueIn = (ms: number) => ({ dueAt: Date.now() + ms, tries, body });
    waiting.delete(id); // The watch brings the job's next state.
    const claim = await jobs.compareAndSet(id, entry, dueIn(leaseMs)).catch(async (error: unknown) => {
      await sleep(retryMs);
      if (!waiting.has(id)) waiting.set(id, entry); // There may be no next state.
      throw error;
    });
    if (claim === undefined) return; // Another worker was first.
    try {
      await run(body, tries);
    } catch (error) {
      onError(error);
      await jobs.compareAndSet(id, claim, dueIn(retryMs * 2 ** Math.min(tries - 1, 12)));
      return;
    }
    await jobs.compareAndDelete(id, claim);
  }

  async function runAll(): Promise<void> {
    while (!ended.signal.aborted) {
      const now = Date.now();
      const due = [];
      for (const each of waiting) {
        if (each[1].value.dueAt <= now) due.push(each);
        if (due.length === 200) break;
      }
      // A random choice keeps the processes from all claiming the same job.
      const next = due[Math.floor(Math.random() * due.length)];
      await (next ? runOne(...next).catch(onError) : sleep(200 + 200 * Math.random()));
    }
  }

  const loops = Array.from({ length: concurrency }, runAll);
  try {
    for await (const change of jobs.watch({ signal })) {
      if (change.type === 'set' && isJob(change.value)) {
        waiting.set(change.key, change);
        continue;
      }
      waiting.delete(change.key);
      if (change.type === 'set')
        onError(new Error('A value in the bucket is no job. Store jobs with job().'));
      if (change.type === 'error') onError(change.error);
    }
  } finally {
    ended.abort();
    await Promise.all(loops);
  }
}
