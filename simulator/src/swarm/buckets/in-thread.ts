import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { Plan } from '../plan.ts';
import type { BucketOutcome } from './run.ts';

/** The `workerData` of `thread.ts`. */
export interface ThreadLink {
  readonly port: MessagePort;
  /** Set to 1 when an outcome has been posted. */
  readonly isDone: Int32Array;
}

let link: ThreadLink | undefined;

/**
 * Runs the bucket workload of a plan and blocks until it has ended. The HTTP layer is asynchronous and
 * `runPlan` is not, so the workload runs in a worker thread, which is started once.
 */
export function runBucketsInThread(plan: Plan): BucketOutcome {
  const { port, isDone } = (link ??= start());
  Atomics.store(isDone, 0, 0);
  port.postMessage(plan, []);
  Atomics.wait(isDone, 0, 0, RUN_MS_MAX);
  const received = receiveMessageOnPort(port);
  if (received === undefined) throw new Error(`the bucket workload did not end within ${RUN_MS_MAX} ms`);
  return received.message as BucketOutcome;
}

function start(): ThreadLink {
  const { port1, port2 } = new MessageChannel();
  const isDone = new Int32Array(new SharedArrayBuffer(4));
  const workerData: ThreadLink = { port: port2, isDone };
  new Worker(new URL('thread.ts', import.meta.url), { workerData, transferList: [port2] }).unref();
  return { port: port1, isDone };
}

/** A run takes a fraction of a second. */
const RUN_MS_MAX = 120_000;
