import type { Draw } from '../draw.ts';
import type { AbsenceWorkload, Fault, FaultStep, Shape } from '../plan.ts';

/** An owner has caught up within this time, as `circlet wait` would show. An absent sender forgets what it owes. */
export const CATCH_UP_MS = 15_000;

/** Draws absences of one node at a time, from pauses that gossip overlooks to outages that it calls down. */
export function drawAbsences(
  draw: Draw,
  { storage, spares, coordinators }: Shape,
): AbsenceWorkload | undefined {
  if (!draw.chance(0.15)) return undefined;
  const nodes = Array.from({ length: storage - spares }, (_, i) => `n${i + 1}`);
  const pods = [...nodes, ...['p', 'q', 'r'].slice(0, coordinators)];
  const faults: FaultStep[] = [];
  let atMs = draw.between(500, 3_000);
  for (let absences = draw.between(2, 5); absences > 0; absences--) {
    // A coordinator that has just started gives up on a node sooner.
    if (draw.chance(0.3))
      faults.push({ kind: 'fault', atMs: atMs - 400, forMs: 1, fault: 'crash', pod: 'p' });
    const fault = drawFault(draw, draw.pick(nodes), pods);
    // A connection that survives a shorter partition delays its frames, and loses none.
    const forMs = draw.scale(fault.fault === 'partition' ? 5_000 : 300, 20_000);
    faults.push({ kind: 'fault', atMs, forMs, ...fault });
    atMs += forMs + CATCH_UP_MS + draw.share() * 1_000;
  }
  return { faults, busyMs: atMs, writesPerSecond: draw.scale(3, 30) };
}

function drawFault(draw: Draw, pod: string, pods: readonly string[]): Fault {
  const fault = draw.pick(['crash', 'stop', 'freeze', 'freeze', 'unplug', 'partition', 'diskFull'] as const);
  if (fault === 'partition')
    return { fault, left: [pod], right: pods.filter((each) => each !== pod), oneWay: false };
  return fault === 'diskFull' ? { fault, pod, room: 'deletes' } : { fault, pod };
}
