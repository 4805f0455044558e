import type { World } from '../world/world.ts';
import type { Draw } from './draw.ts';
import type { Plan, SlowPart } from './plan.ts';

/**
 * Makes the disk or the link of one member slow throughout some plans. That counts as no fault, so requests must succeed as
 * they would without it.
 */
export function withSlowPart(draw: Draw, plan: Plan): Plan {
  const { shape } = plan;
  if (!draw.chance(0.15)) return plan;
  const node = `n${draw.between(1, shape.storage - shape.spares)}`;
  // A disk with `syncMs` has no hardware that could be slow.
  if (shape.syncMs !== undefined || draw.chance(0.4))
    return { ...plan, shape: { ...shape, slowPart: { node, kind: 'link', ms: draw.pick([8, 20]) } } };
  const slowPart: SlowPart = { node, kind: 'disk', ms: draw.pick([15, 40]) };
  return { ...plan, shape: { volume: { iops: 3_000, readMs: 0 }, ...shape, slowPart } };
}

export function slowDownLink(world: World, part: SlowPart | undefined): void {
  if (part?.kind === 'link')
    world.bus.distanceMs = (from, to) => (from === part.node || to === part.node ? part.ms : 0);
}
