import type { ClientStep } from './plan.ts';

/**
 * Runs steps as the coordinator runs a batch: steps on one key in order, different keys concurrently. No plan
 * has enough keys to reach a batch's concurrency limit.
 */
export function runBatch(
  steps: readonly ClientStep[],
  act: (step: ClientStep, done: () => void) => void,
  ended: () => void,
): void {
  const byKey = [...Map.groupBy(steps, ({ key }) => key).values()];
  let busy = byKey.length;
  const runInOrder = ([step, ...others]: readonly ClientStep[]) => {
    if (step !== undefined) return act(step, () => runInOrder(others));
    busy--;
    if (busy === 0) ended();
  };
  for (const ofOneKey of byKey) runInOrder(ofOneKey);
}
