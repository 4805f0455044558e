import type { ClockSkew } from '../world/process.ts';
import { DAY_MS } from '../world/world.ts';
import type { Plan } from './plan.ts';

/** How long one hop of the plan's network takes, milliseconds. */
export function hopIn({ network }: Plan, random: () => number): number {
  return network.hopMs * (0.5 + random());
}

/** A monotonic clock begins with the process, so what was meant for one life may be in time for the next (rule 15). */
export function skewIn({ shape }: Plan, random: () => number, nowMs: number): ClockSkew {
  return {
    monoMs: random() < 0.5 ? random() * 1_000 - nowMs : Math.floor(random() * DAY_MS),
    wallMs: Math.floor(1.8e12 + (random() - 0.5) * 2 * shape.wallSkewMs),
    drift: (random() - 0.5) * 2 * shape.drift,
  };
}
