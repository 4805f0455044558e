import { workerData } from 'node:worker_threads';
import type { Plan } from '../plan.ts';
import { runVariables } from '../variables/run.ts';
import type { HttpWorkload, ThreadLink } from './in-thread.ts';
import { runBuckets } from './run.ts';

const { port, isDone } = workerData as ThreadLink;

interface Job {
  readonly workload: HttpWorkload;
  readonly plan: Plan;
}

async function serve({ workload, plan }: Job): Promise<void> {
  port.postMessage(await (workload === 'buckets' ? runBuckets(plan) : runVariables(plan)), []);
  Atomics.store(isDone, 0, 1);
  Atomics.notify(isDone, 0);
}

port.on('message', (job: Job) => void serve(job));
