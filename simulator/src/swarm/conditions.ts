import type { ClockSkew } from '../world/process.ts';
import { DAY_MS } from '../world/world.ts';
import type { Plan } from './plan.ts';

/** Draws the latency of one hop in the plan's network, in milliseconds. */
export function drawHopMs({ network }: Plan, random: () => number): number {
  return network.hopMs * (0.5 + random());
}

/**
 * Draws the clock skew of one boot. Half of the monotonic clocks start near zero, so that a deadline meant
 * for one boot can look valid to the next (rule 15).
 */
export function drawSkew({ shape }: Plan, random: () => number, nowMs: number): ClockSkew {
  return {
    monoMs: random() < 0.5 ? random() * 1_000 - nowMs : Math.floor(random() * DAY_MS),
    wallMs: Math.floor(1.8e12 + (random() - 0.5) * 2 * shape.wallSkewMs),
    drift: (random() - 0.5) * 2 * shape.drift,
  };
}
