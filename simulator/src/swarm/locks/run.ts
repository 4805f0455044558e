import { must } from '@circlet/shared/assert.ts';
import { type HttpOutcome, HttpRun } from '../buckets/http-run.ts';
import { Draw } from '../draw.ts';
import type { Plan } from '../plan.ts';
import { plainShapeOf } from '../variables/run.ts';
import { LockClient } from './client.ts';
import { Turns } from './turns.ts';

const CALM_MS = 5_000;
/** Longer than a wait that a proxy has kept alive, and the lease that it wins. */
const RECOVERY_MS = 30_000;

/**
 * Checks invariant 19 in a new world. Clients contend for one lock without faults, then under faults, and then
 * without again. Of the plan, the run keeps only the size of the cluster.
 */
export function runLocks(original: Plan): Promise<HttpOutcome> {
  const workload = must(original.locks, 'the plan has locks');
  const { faults, busyMs } = workload;
  const network = { hopMs: 1, loss: 0, duplicate: 0, delay: 0, delayMs: 2_000 };
  const plan = { seed: original.seed, shape: plainShapeOf(original.shape), network, steps: faults, busyMs };
  return HttpRun.of(plan, async (run) => {
    const { gateways } = run;
    const turns = new Turns(run.blame);
    const clients = Array.from({ length: workload.clients }, (_, i) => {
      const draw = new Draw(original.seed * 16 + i);
      return { draw, client: new LockClient(`c${i + 1}`, run, draw, turns, workload) };
    });
    const contend = (forMs: number): void => {
      const endMs = gateways.world.nowMs + forMs;
      const work = async ({ draw, client }: (typeof clients)[number]): Promise<void> => {
        while (gateways.world.nowMs < endMs) {
          await client.takeTurn();
          await gateways.wait(draw.chance(0.5) ? 1 : draw.share() * 1_000);
        }
      };
      for (const each of clients) run.begin(work(each));
    };
    const contendCalmly = async (): Promise<void> => {
      const before = turns.grants;
      turns.isCalm = true;
      contend(CALM_MS);
      await run.settle();
      if (turns.grants === before) run.blame('I19', 'nobody gets the lock, although there is no fault');
    };
    await contendCalmly();
    turns.isCalm = false;
    contend(busyMs);
    await run.playFaults();
    await gateways.run(RECOVERY_MS);
    await contendCalmly();
  });
}
