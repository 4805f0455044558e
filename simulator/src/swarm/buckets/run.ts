import { must } from '@circlet/shared/assert.ts';
import type { BucketWorkload, Plan, Step } from '../plan.ts';
import { BucketClients } from './clients.ts';
import { type HttpOutcome, HttpRun } from './http-run.ts';

/** The time in which coordinators learn of all nodes and the current bucket properties. */
const CALM_MS = 8_000;

/**
 * Runs a plan a second time, in a new world and through the HTTP layer, to check what only that layer
 * implements: bucket properties, `lww` and default TTLs. No disk loses data here, so every acknowledged write
 * must survive.
 */
export function runBuckets(original: Plan): Promise<HttpOutcome> {
  const workload = must(original.buckets, 'the plan has a bucket workload');
  const shape = {
    ...original.shape,
    wallSkewMs: Math.min(Math.max(original.shape.wallSkewMs, 200), workload.wallSkewMsMax),
  };
  const steps = [...original.steps.filter(isRepeated), ...pausesOf(original, workload)];
  const plan = { ...original, shape, steps };
  return HttpRun.of(plan, async (run) => {
    const { gateways } = run;
    const clients = new BucketClients({ plan, workload, run });
    run.begin(clients.createBuckets());
    await run.settle();
    await gateways.run(CALM_MS);

    for (const step of steps)
      if (step.kind === 'client') run.begin(gateways.wait(step.atMs).then(() => clients.act(step)));
    run.begin(gateways.wait(plan.busyMs / 3).then(() => clients.switchBucket()));
    await run.playFaults();

    await gateways.run(CALM_MS);
    run.begin(clients.readAll());
    await run.settle();
  });
}

/**
 * Returns each pause, followed by copies of the plan's first client steps, which then run right after delayed
 * heartbeats.
 */
function pausesOf({ steps }: Plan, { pauses }: BucketWorkload): readonly Step[] {
  const after = steps.filter((step) => step.kind === 'client').slice(0, STEPS_AFTER_PAUSE);
  return pauses.flatMap(({ atMs, forMs }, pause) => [
    { kind: 'fault' as const, fault: 'busFreeze' as const, atMs, forMs },
    ...after.map((step, i) => ({
      ...step,
      id: 1_000_000 * (pause + 1) + i,
      atMs: atMs + forMs + 30 * (i + 1),
    })),
  ]);
}

const STEPS_AFTER_PAUSE = 8;

/** Leaves out the faults that destroy data, and everything about atomic keys and watchers. */
function isRepeated(step: Step): boolean {
  if (step.kind !== 'fault') return step.kind === 'client';
  if (step.fault === 'change') return step.verb !== 'replace' && step.verb !== 'remove';
  return !['wipe', 'restore', 'rot', 'flipRow', 'flipLog', 'scramble', 'drop'].includes(step.fault);
}
