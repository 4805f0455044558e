import { setTimeout as sleep } from 'node:timers/promises';
import { inspect, isDeepStrictEqual } from 'node:util';
import type { AtomicBucket, Entry } from 'circlet/client';

export interface Job<Body> {
  /** When a worker may take the job, in milliseconds since 1970. */
  readonly dueAt: number;
  readonly tries: number;
  readonly body: Body;
  /** The ETag before the first claim. It tells this job from a new one with the same id. */
  readonly origin?: string;
  /** The `dueAt` that a worker has set. If the two differ, the job was rescheduled, and counts as a new one. */
  readonly workerDueAt?: number;
}

type Known<Body> = Pick<Entry<Job<Body>>, 'etag' | 'value'>;

export function job<Body>(body: Body, delayMs = 0): Job<Body> {
  return { dueAt: Date.now() + delayMs, tries: 0, body };
}

function isJob(value: Partial<Job<unknown>> | null): boolean {
  return typeof value?.dueAt === 'number' && typeof value.tries === 'number';
}

const originOf = (it: Job<unknown>) => (it.dueAt === it.workerDueAt ? it.origin : undefined);
const dueAfter = (ms: number, dueAt = Date.now() + ms) => ({ dueAt, workerDueAt: dueAt });
const logError = (error: unknown): void => void process.stderr.write(`${inspect(error)}\n`);

/** The writes of one run. They reach its job even after another claim, but never a new job with the same id. */
function claimOf<Body>(jobs: AtomicBucket<Job<Body>>, id: string, claimed: Known<Body>, onError = logError) {
  const { origin, body, tries } = claimed.value;
  let known: Known<Body> | undefined = claimed;

  async function readAgain(before: Job<Body>): Promise<Known<Body> | undefined> {
    const now = await jobs.getEntry(id);
    const isSame =
      now && isJob(now.value) && isDeepStrictEqual([originOf(now.value), now.value.body], [origin, body]);
    const isLost = isSame ? now.value.tries !== tries : before.dueAt <= Date.now();
    if (isLost && before.tries === tries) onError(new Error('A job lost its lease, so it may run twice.'));
    return isSame ? now : undefined;
  }

  return {
    async dueIn(ms: number): Promise<void> {
      while (known) {
        const value = { ...known.value, ...dueAfter(ms) };
        if (value.tries !== tries && value.dueAt < known.value.dueAt) return; // Never shorten another's lease.
        const version = await jobs.compareAndSet(id, known, value);
        known = version ? { ...version, value } : await readAgain(known.value);
        if (version) return;
      }
    },
    async finish(): Promise<void> {
      while (known && !(await jobs.compareAndDelete(id, known))) known = await readAgain(known.value);
    },
  };
}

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
    const value = { ...dueAfter(leaseMs), tries, body, origin: originOf(entry.value) ?? entry.etag };
    waiting.delete(id); // The watch brings the job's next state.
    const version = await jobs.compareAndSet(id, entry, value).catch(async (error: unknown) => {
      await sleep(retryMs);
      if (!waiting.has(id)) waiting.set(id, entry); // There may be no next state.
      throw error;
    });
    if (version === undefined) return; // Another worker was first.
    const claim = claimOf(jobs, id, { ...version, value }, onError);
    let renewal: Promise<void> | undefined;
    const timer = setInterval(() => {
      renewal ??= claim
        .dueIn(leaseMs)
        .catch(onError)
        .finally(() => (renewal = undefined));
    }, leaseMs / 3);
    let hasFailed = false;
    try {
      await run(structuredClone(body), tries); // A renewal must not store what `run` changes.
    } catch (error) {
      hasFailed = true;
      onError(error);
    } finally {
      clearInterval(timer);
    }
    await renewal;
    await (hasFailed ? claim.dueIn(retryMs * 2 ** Math.min(tries - 1, 12)) : claim.finish());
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
