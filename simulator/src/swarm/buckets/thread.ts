import { workerData } from 'node:worker_threads';
import { runAbsences } from '../absences/run.ts';
import { runLocks } from '../locks/run.ts';
import type { Plan } from '../plan.ts';
import { runVariables } from '../variables/run.ts';
import type { HttpWorkload, ThreadLink } from './in-thread.ts';
import { runBuckets } from './run.ts';

const { port, isDone } = workerData as ThreadLink;

interface Job {
  readonly workload: HttpWorkload;
  readonly plan: Plan;
}

const RUNS = { buckets: runBuckets, variables: runVariables, locks: runLocks, absences: runAbsences };

async function serve({ workload, plan }: Job): Promise<void> {
  port.postMessage(await RUNS[workload](plan), []);
  Atomics.store(isDone, 0, 1);
  Atomics.notify(isDone, 0);
}

port.on('message', (job: Job) => void serve(job));
