import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { Plan } from '../plan.ts';
import type { HttpOutcome } from './http-run.ts';

/** The `workerData` of `thread.ts`. */
export interface ThreadLink {
  readonly port: MessagePort;
  /** Set to 1 when an outcome has been posted. */
  readonly isDone: Int32Array;
}

/** Names a part of a plan that has asynchronous clients. */
export type HttpWorkload = 'buckets' | 'variables' | 'locks' | 'absences';

let thread: (ThreadLink & { readonly worker: Worker }) | undefined;

/**
 * Runs one workload of a plan and blocks until it has ended. The HTTP layer is asynchronous and `runPlan` is not, so
 * the workload runs in a worker thread, which is started once.
 */
export function runInThread(workload: HttpWorkload, plan: Plan): HttpOutcome {
  thread ??= start();
  const { port, isDone, worker } = thread;
  Atomics.store(isDone, 0, 0);
  port.postMessage({ workload, plan }, []);
  Atomics.wait(isDone, 0, 0, RUN_MS_MAX);
  const received = receiveMessageOnPort(port);
  if (received !== undefined) return received.message as HttpOutcome;
  // The next seed would get this one's outcome.
  void worker.terminate();
  thread = undefined;
  const what = `the workload of ${workload} did not end within ${RUN_MS_MAX / 1000} s of real time`;
  return { violations: [{ invariant: 'unfinished', atMs: 0, what }], answered: {}, trace: '', story: [] };
}

function start(): ThreadLink & { readonly worker: Worker } {
  const { port1, port2 } = new MessageChannel();
  const isDone = new Int32Array(new SharedArrayBuffer(4));
  const workerData: ThreadLink = { port: port2, isDone };
  const worker = new Worker(new URL('thread.ts', import.meta.url), { workerData, transferList: [port2] });
  worker.unref();
  return { port: port1, isDone, worker };
}

/** A run takes about a second. */
const RUN_MS_MAX = 120_000;
