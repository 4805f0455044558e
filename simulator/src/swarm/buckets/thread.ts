import { workerData } from 'node:worker_threads';
import type { Plan } from '../plan.ts';
import type { ThreadLink } from './in-thread.ts';
import { runBuckets } from './run.ts';

const { port, isDone } = workerData as ThreadLink;

async function serve(plan: Plan): Promise<void> {
  port.postMessage(await runBuckets(plan), []);
  Atomics.store(isDone, 0, 1);
  Atomics.notify(isDone, 0);
}

port.on('message', (plan: Plan) => void serve(plan));
