import { COORDINATOR_NAMES, zoneOf } from '../world/zones.ts';
import type { Draw } from './draw.ts';
import type { FaultStep, Shape } from './plan.ts';

/** One seed in forty has thirty nodes in three zones. Such a run is short, because it costs as much as several others. */
export function drawLargeCluster(
  draw: Draw,
): { readonly shape: Partial<Shape>; readonly busyMs: number } | undefined {
  if (!draw.chance(0.025)) return undefined;
  const shape = { storage: 30, spares: 0, zones: 3, replicas: 3, vnodes: 32, keys: draw.between(8, 24) };
  return {
    shape: { ...shape, hintKeysMax: draw.pick([1, 1_000_000]) },
    busyMs: draw.scale(20_000, 50_000),
  };
}

/** Loses a whole zone with its coordinators, once or twice: its pods die, freeze, or are cut off together. */
export function drawZoneOutages(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const nodes = Array.from({ length: shape.storage }, (_, i) => `n${i + 1}`);
  const pods = [...nodes, ...COORDINATOR_NAMES.slice(0, shape.coordinators)];
  const times = draw.between(1, 2);
  return Array.from({ length: times }, (_, turn): FaultStep[] => {
    const zone = zoneOf(draw.pick(nodes), shape.zones);
    const left = pods.filter((pod) => zoneOf(pod, shape.zones) === zone);
    const atMs = ((turn + 0.3 * draw.share()) * busyMs) / times;
    const when = { kind: 'fault', atMs, forMs: (draw.scale(0.2, 0.7) * busyMs) / times } as const;
    const fault = draw.pick(['crash', 'freeze', 'partition'] as const);
    if (fault !== 'partition') return left.map((pod) => ({ ...when, fault, pod }));
    return [{ ...when, fault, left, right: pods.filter((pod) => !left.includes(pod)), oneWay: false }];
  }).flat();
}
