import { must } from '@circlet/shared/assert.ts';
import { type HttpOutcome, HttpRun } from '../buckets/http-run.ts';
import { Draw } from '../draw.ts';
import type { Plan, Shape } from '../plan.ts';
import { BUCKETS, Writer } from './writer.ts';

/**
 * Checks invariant 18 in a new world: while faults are only stalls and restarts shorter than the timeout, a key with
 * one writer behaves as a plain variable. Of the plan, the run keeps only the size of the cluster.
 */
export function runVariables(original: Plan): Promise<HttpOutcome> {
  const { faults, busyMs, pauseMsMax } = must(original.variables, 'the plan has variables');
  const shape = plainShapeOf(original.shape);
  const network = { ...original.network, loss: 0, duplicate: 0, delay: 0 };
  return HttpRun.of({ seed: original.seed, shape, network, steps: faults, busyMs }, async (run) => {
    const { gateways, blame, narrate, count } = run;
    const { world } = gateways;
    for (const [bucket, properties] of Object.entries(BUCKETS))
      run.begin(run.setProperties(bucket, properties, 0));
    await run.settle();
    await gateways.run(IN_FORCE_MS);
    const endMs = world.nowMs + busyMs;
    const writers = (Object.keys(BUCKETS) as (keyof typeof BUCKETS)[]).map((bucket, i) => {
      const draw = new Draw(original.seed * 4 + i);
      const writer = new Writer({ bucket, key: `key-${i}`, gateways, draw, blame, narrate, count });
      const work = async (): Promise<void> => {
        for (let calls = 0; world.nowMs < endMs; calls++) {
          await writer.act();
          // Quick calls come in bursts, or a run would make thousands.
          await gateways.wait(
            draw.share() * (calls % BURST === 0 ? Math.max(pauseMsMax, 1_000) : pauseMsMax),
          );
        }
      };
      run.begin(work());
      return writer;
    });
    await run.playFaults();
    // A value that a write has failed to replace shows once hints and repair have spread it.
    await gateways.run(IN_FORCE_MS);
    for (const writer of writers) run.begin(writer.get());
    await run.settle();
  });
}

/** Returns a cluster of the same size, without small limits and with good clocks. */
export function plainShapeOf(original: Shape): Shape {
  const { storage, spares, coordinators, zones, replicas, vnodes, repair, syncMs } = original;
  const cluster = { storage: storage - spares, spares: 0, coordinators, zones, replicas, vnodes, repair };
  return { ...cluster, ...UNLIMITED, ...(syncMs !== undefined && { syncMs }) };
}

const IN_FORCE_MS = 5_050;
const BURST = 8;
const UNLIMITED = {
  keys: 4,
  clients: 4,
  hintKeysMax: 1_000_000,
  hintBytesMax: 2 ** 40,
  siblingsMax: 100,
  requestsMax: 10_000,
  wallSkewMs: 100,
  drift: 0,
};
