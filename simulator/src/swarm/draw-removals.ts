import type { Draw } from './draw.ts';
import type { Fault, FaultStep, Shape } from './plan.ts';

/** Gossip calls a node down within about this time. */
const DOWN_MS = 9_000;

/**
 * Draws the removal of a dead member for about one seed in six. The member may only be cut off with a coordinator, and so go
 * on serving. Some die during a move, some together with another, and an heir may fail while it fetches.
 */
export function drawRemovals(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const members = Array.from({ length: shape.storage - shape.spares }, (_, i) => `n${i + 1}`);
  if (!draw.chance(0.35) || members.length <= Math.max(3, shape.replicas) || busyMs < 3 * DOWN_MS) return [];
  const steps: FaultStep[] = [];
  const add = (atMs: number, forMs: number, fault: Fault) =>
    steps.push({ kind: 'fault', atMs: Math.max(0, Math.min(atMs, busyMs)), forMs, ...fault });
  const names =
    members.length > 4 && draw.chance(0.15) ? draw.some(members).slice(0, 2) : [draw.pick(members)];
  const others = members.filter((name) => !names.includes(name));
  const diesMs = draw.share() * (busyMs - 2 * DOWN_MS);
  const removedMs = diesMs + DOWN_MS;
  const forMs = DOWN_MS + draw.scale(2_000, 60_000);
  if (draw.chance(0.7)) {
    for (const pod of names)
      add(diesMs, forMs, { fault: draw.pick(['crash', 'crash', 'freeze'] as const), pod });
  } else {
    const spares = Array.from({ length: shape.spares }, (_, i) => `n${members.length + i + 1}`);
    const right = [...others, ...spares, ...['q', 'r'].slice(0, shape.coordinators - 1)];
    add(diesMs, forMs, {
      fault: 'partition',
      left: shape.coordinators > 1 ? [...names, 'p'] : names,
      right,
      oneWay: false,
    });
  }
  if (draw.chance(0.4)) {
    const change = draw.pick([
      { verb: 'leave', names },
      { verb: 'leave', names: [draw.pick(others)] },
      { verb: 'weight', names: [draw.pick(members)] },
      { verb: 'join', names: [`n${shape.storage}`] },
    ] as const);
    add(diesMs - draw.share() * 4_000, 0, { fault: 'change', ...change, weight: 3, pod: draw.pick(others) });
  }
  for (const laterMs of [0, 3_000, 8_000])
    add(removedMs + laterMs, 0, {
      fault: 'change',
      verb: 'remove',
      names,
      weight: 0,
      pod: draw.pick(others),
    });
  if (draw.chance(0.4))
    add(removedMs + draw.share() * 4_000, draw.scale(500, 10_000), {
      fault: 'crash',
      pod: draw.pick(others),
    });
  return steps;
}
