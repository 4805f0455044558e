import { randomUUID } from 'node:crypto';
import { connect } from 'circlet/client';
import { expect, onTestFinished } from 'vitest';
import { all } from '../../../client/testing/helpers.ts';
import { type DeadLetter, type Job, work } from '../jobs.ts';

interface Settings {
  readonly url: string;
  readonly bucket: string;
  readonly leaseMs: number;
  readonly concurrency: number;
  readonly delaysMs: readonly number[];
  /** The bucket in which the worker creates dead letters. Without it, the worker never gives up. */
  readonly dead?: string;
}

/** The recipe's `work` in one language. */
export type Worker = (
  settings: Settings,
  run: (body: number, tries: number, id: string) => Promise<void>,
  signal: AbortSignal,
  onError: (error: unknown) => void,
) => Promise<void>;

export const javascriptWorker: Worker = ({ url, bucket, dead, ...options }, run, signal, onError) => {
  const circlet = connect({ url, retry: false });
  const buryIn =
    (name: string) =>
    ({ id, body, tries, error }: DeadLetter<number>) =>
      circlet
        .transaction()
        .create(circlet.atomic(name), id, { body, tries, error: (error as Error).message });
  const onGiveUp = dead === undefined ? undefined : buryIn(dead);
  return work<number>(circlet.atomic(bucket), run, signal, { ...options, onGiveUp, onError });
};

export const PATIENTLY = { timeout: 60_000 };

type StartOptions = Partial<Settings> & { worker?: Worker; run?: (tries: number) => Promise<void> };

/** An empty queue for the current test, which records what its workers run and report. */
export function queueOf(usual: Worker, url: string) {
  const circlet = connect({ url });
  const [jobs, dead] = [circlet.atomic<Job<number>>(randomUUID()), circlet.atomic(randomUUID())];
  const runs: { id: string; body: number; tries: number; at: number }[] = [];
  const errors: unknown[] = [];
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const start = ({ worker = usual, run = async () => {}, ...given }: StartOptions = {}) =>
    worker(
      { url, bucket: jobs.name, leaseMs: 600_000, concurrency: 8, delaysMs: [100], ...given },
      (body, tries, id) => {
        runs.push({ id, body, tries, at: Date.now() });
        return run(tries);
      },
      stop.signal,
      (error) => void errors.push(error),
    );
  const untilEmpty = () => expect.poll(() => all(jobs.keys()), PATIENTLY).toEqual([]);
  return { circlet, jobs, dead, runs, errors, stop, start, untilEmpty };
}

/** A run that lasts until the test ends it. */
export function slowRun() {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  onTestFinished(() => resolve());
  return { run: () => promise, succeed: resolve, fail: () => reject(new Error('down')) };
}
