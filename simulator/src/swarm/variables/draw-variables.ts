import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { Draw } from '../draw.ts';
import type { Fault, FaultStep, Shape, VariableWorkload } from '../plan.ts';

/** Reconnecting and becoming ready take up to a second, and a request keeps a tenth of its timeout (rule 44). */
const OUTAGE_MS_MAX = 0.9 * TIMEOUT_MS_DEFAULT - 1_000;
/** All pods are back within this time after an outage, so the next one is not its continuation. */
const RECOVERY_MS = 1_500;

/** Draws outages that are shorter than the timeout. Each is up to four overlapping stalls and restarts. */
export function drawVariables(draw: Draw, shape: Shape): VariableWorkload | undefined {
  if (!draw.chance(0.3)) return undefined;
  const faults: FaultStep[] = [];
  let atMs = draw.between(500, 3_000);
  for (let outages = draw.between(3, 8); outages > 0; outages--) {
    const outageMs = draw.scale(300, OUTAGE_MS_MAX);
    for (let count = draw.between(1, 4); count > 0; count--) {
      const afterMs = draw.chance(0.5) ? draw.share() * 20 : draw.share() * outageMs;
      const forMs = (outageMs - afterMs) * (draw.chance(0.5) ? 1 : draw.share());
      faults.push({ kind: 'fault', atMs: atMs + afterMs, forMs, ...drawFault(draw, shape) });
    }
    atMs += outageMs + RECOVERY_MS + draw.share() * 2_000;
  }
  return { faults, busyMs: atMs, pauseMsMax: draw.pick([20, 300, 300, 5_000]) };
}

function drawFault(draw: Draw, { storage, spares, coordinators }: Shape): Fault {
  if (draw.chance(0.25)) return { fault: draw.pick(['busFreeze', 'busDeath'] as const) };
  const pod = draw.chance(0.2)
    ? 'pqr'.charAt(draw.between(0, coordinators - 1))
    : `n${draw.between(1, storage - spares)}`;
  return { fault: draw.pick(['crash', 'stop', 'freeze', 'unplug'] as const), pod };
}
