import type { Draw } from '../draw.ts';
import type { Fault, FaultStep, LockWorkload, Shape } from '../plan.ts';

const BUSY_MS = 20_000;

/** Draws the clients of one lock, and faults that destroy no data. Many outlast a lease. */
export function drawLocks(draw: Draw, shape: Shape): LockWorkload | undefined {
  if (!draw.chance(0.25)) return undefined;
  const faults = Array.from({ length: draw.between(2, 10) }, (): FaultStep => {
    const forMs = draw.scale(100, 8_000);
    return { kind: 'fault', atMs: draw.share() * (BUSY_MS - forMs), forMs, ...drawFault(draw, shape) };
  });
  return {
    faults: faults.toSorted((a, b) => a.atMs - b.atMs),
    busyMs: BUSY_MS,
    clients: draw.pick([2, 3, 6, 12]),
    holdMsMax: draw.pick([150, 600, 4_000]),
    giveUpChance: draw.pick([0, 0.2, 0.8]),
  };
}

function drawFault(draw: Draw, { storage, spares, coordinators }: Shape): Fault {
  const coordinator = 'pqr'.charAt(draw.between(0, coordinators - 1));
  const node = `n${draw.between(1, storage - spares)}`;
  const pod = draw.pick([coordinator, node]);
  return draw.pick<Fault>([
    { fault: draw.pick(['crash', 'stop', 'freeze', 'unplug'] as const), pod },
    { fault: draw.pick(['crash', 'freeze'] as const), pod: coordinator },
    { fault: draw.pick(['busFreeze', 'busDeath'] as const) },
    {
      fault: 'clog',
      ...draw.pick([
        { from: coordinator, to: node },
        { from: node, to: coordinator },
      ]),
    },
    { fault: 'storm', loss: 0.1, duplicate: 0.1, delay: 0.1 },
  ]);
}
