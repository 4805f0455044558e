import { must } from '@circlet/shared/assert.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { LEAVES, TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { NO_HINT_FIELDS } from '@circlet/storage/core/replica/replica.ts';
import { encodeRow, stateFields } from '@circlet/storage/core/store/row.ts';
import { stateWith } from '@circlet/storage/testing/rows.ts';
import { ENTRIES_PER_EVENT_MAX } from '../checks/bounded-events.ts';
import { Filler } from '../world/disks/filler.ts';
import type { World } from '../world/world.ts';
import type { WorldOptions } from '../world/world-options.ts';
import type { Draw } from './draw.ts';
import type { FaultName, Plan, Shape } from './plan.ts';

/** An event that reads this leaf whole exceeds the bound. */
const ROWS_PER_LEAF = ENTRIES_PER_EVENT_MAX + 100;
/** Filler can neither move nor be lost. */
const NEEDS_REAL_ROWS: ReadonlySet<FaultName> = new Set(['wipe', 'restore', 'change', 'resize', 'drain']);
/** The scrub reads the filler once a minute, which would make a longer run expensive. */
const BUSY_MS_MAX = 180_000;
/** Within this time, the restarted nodes have built their trees and are trusted again. */
const RESTART_MS = 10_000;

/**
 * Gives the nodes of some plans hardware on which reads miss the cache. If the plan allows it, the leaf of the first
 * key is also as full as in a large store. Filling all leaves would make every tree build take minutes.
 */
export function withLargeStores(draw: Draw, plan: Plan): Plan {
  const { shape, steps, busyMs } = plan;
  // The hardware has a model of syncs of its own.
  if (shape.syncMs !== undefined) return plan;
  const canFill =
    busyMs <= BUSY_MS_MAX && !steps.some((step) => step.kind === 'fault' && NEEDS_REAL_ROWS.has(step.fault));
  if (!draw.chance(canFill ? 0.4 : 0.1)) return plan;
  const priced = { ...shape, volume: { iops: draw.pick([1_000, 3_000]), readMs: draw.pick([0.2, 1]) } };
  if (!canFill) return { ...plan, shape: priced };
  // The finale waits for passes of the scrub.
  const repair = shape.repair && { ...shape.repair, scrubRowsPerSecond: ROWS_PER_LEAF };
  return { ...plan, shape: { ...priced, hasFullLeaf: true, repair } };
}

/** The hardware and the filler of one run. */
export class LargeStores {
  readonly options: Pick<WorldOptions, 'hardware' | 'filler'>;
  private readonly fillers = new Map<string, Filler>();

  constructor({ volume, vnodes, slowPart }: Shape) {
    const syncMsOf = (pod: string) => (slowPart?.kind === 'disk' && slowPart.node === pod ? slowPart.ms : 1);
    const keys = vnodes * LEAVES * ROWS_PER_LEAF;
    this.options = {
      ...(volume && { hardware: (pod: string) => ({ ...volume, syncMs: syncMsOf(pod), core: 1, keys }) }),
      filler: (node) => this.fillers.get(node),
    };
  }

  /** Restarts the key's owners with a full leaf around it. They are known only once the cluster is founded. */
  fillLeafOf(world: World, key: FullKey): void {
    const ring = must(world.coordinator('p').ring, 'coordinator p has a topology');
    const { vnode, index } = rangeOf(locate(key).prefix, TREE_DEPTH, ring.vnodes);
    const state = stateFields(world.clusterKey, stateWith(1), new Set());
    const row = encodeRow({
      ...state,
      ...NO_HINT_FIELDS,
      own: undefined,
      suspectSince: undefined,
      changedIn: 1,
    });
    const filler = new Filler(row, ring.vnodes, [vnode * LEAVES + index], ROWS_PER_LEAF);
    for (const node of world.storage.filter((name) => ring.isOwner(vnode, name))) {
      this.fillers.set(node, filler);
      world.restart(node);
    }
    world.run(RESTART_MS);
  }
}
