import { REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Draw } from './draw.ts';
import type { Fault, FaultStep, Shape } from './plan.ts';

/** One seed in four changes N. */
export function changesReplicas(seed: number): boolean {
  return seed % 4 === 3;
}

/** Draws the N at founding. Most other seeds have 3, from which few changes are possible. */
export function drawFoundingReplicas(draw: Draw, shape: Shape): number {
  return draw.chance(0.5) ? shape.replicas : draw.between(1, mostReplicas(shape));
}

/**
 * Draws one or two changes of N. A wave with so few keys takes only seconds, so most get a fault of their own, which
 * leaves owners with different writes or holds the wave open. Some are cancelled.
 */
export function drawResizes(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const members = Array.from({ length: shape.storage - shape.spares }, (_, i) => `n${i + 1}`);
  const counts = Array.from({ length: mostReplicas(shape) }, (_, i) => i + 1);
  const times = draw.chance(0.4) ? 2 : 1;
  const steps: FaultStep[] = [];
  const add = (atMs: number, forMs: number, fault: Fault) =>
    steps.push({ kind: 'fault', atMs: Math.max(0, Math.min(atMs, busyMs)), forMs, ...fault });
  let { replicas } = shape;
  for (let i = 0; i < times; i++) {
    const atMs = ((i + 0.1 + 0.6 * draw.share()) * busyMs) / times;
    replicas = draw.pick(counts.toSpliced(replicas - 1, 1));
    add(atMs, busyMs / times, { fault: 'resize', replicas, pod: draw.pick(members) });
    const pod = draw.pick(members);
    const forMs = Math.min(draw.scale(2_000, 20_000), 0.3 * busyMs);
    const outageMs = atMs + (draw.chance(0.5) ? draw.scale(100, 5_000) : -forMs * draw.share());
    const left = ['p', 'q', 'r'].slice(0, shape.coordinators);
    const outage = draw.pick<Fault>([
      { fault: 'crash', pod },
      { fault: 'freeze', pod },
      { fault: 'partition', left, right: [pod], oneWay: false },
    ]);
    if (draw.chance(0.7)) add(outageMs, forMs, outage);
    const key = draw.between(0, shape.keys - 1);
    if (draw.chance(0.2)) add(atMs - draw.scale(1, 2_000), 0, { fault: 'rot', pod, key, of: 'rows' });
    const cancel = {
      fault: 'change',
      verb: 'cancel',
      names: [],
      weight: 0,
      pod: draw.pick(members),
    } as const;
    if (draw.chance(0.2)) add(atMs + draw.scale(200, 3_000), 0, cancel);
  }
  return steps;
}

function mostReplicas({ storage, spares }: Shape): number {
  return Math.min(storage - spares, REPLICAS_MAX);
}
