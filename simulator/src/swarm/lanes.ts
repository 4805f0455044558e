import type { ClientStep } from './plan.ts';

/**
 * Runs steps as the coordinator runs a batch: steps on one key in order, different keys concurrently. No plan
 * has enough keys to reach a batch's concurrency limit.
 */
export function inLanes(
  steps: readonly ClientStep[],
  act: (step: ClientStep, done: () => void) => void,
  ended: () => void,
): void {
  const lanes = [...Map.groupBy(steps, ({ key }) => key).values()];
  let busy = lanes.length;
  const runLane = ([step, ...others]: readonly ClientStep[]) => {
    if (step !== undefined) act(step, () => runLane(others));
    else if (--busy === 0) ended();
  };
  for (const lane of lanes) runLane(lane);
}
