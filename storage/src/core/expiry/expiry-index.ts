import { RING_END } from '../store/store.ts';

/** 4 MiB in a node that sweeps all vnodes. With ten million keys in the cluster, a cell has ten. */
const CELLS_MAX = 2 ** 20;
const CELLS_PER_VNODE_MAX = 4_096;
const NEVER = 2 ** 32 - 1;

/**
 * Says where on the ring a sweep must look. Each vnode is divided into cells, and no value in a cell expires before the
 * second that the cell holds.
 *
 * The index is not stored. A vnode enters it when a value with a TTL is written or scrubbed, and all its cells are then
 * due. So a store without TTLs is never swept, and any other is read once after a restart.
 */
export class ExpiryIndex {
  readonly vnodes: number;
  private readonly cellsPerVnode: number;
  private readonly cellWidth: number;
  private readonly byVnode = new Map<number, Uint32Array>();

  constructor(vnodes: number) {
    this.vnodes = vnodes;
    this.cellsPerVnode = Math.min(CELLS_PER_VNODE_MAX, CELLS_MAX / vnodes);
    this.cellWidth = RING_END / vnodes / this.cellsPerVnode;
  }

  add(prefix: number, expiresAtMs: number): void {
    if (expiresAtMs === Number.POSITIVE_INFINITY) return;
    const cell = Math.floor(prefix / this.cellWidth);
    const vnode = Math.floor(cell / this.cellsPerVnode);
    const cells = this.byVnode.get(vnode);
    const i = cell % this.cellsPerVnode;
    if (cells === undefined) this.markDue(vnode);
    else cells[i] = Math.min(cells[i] ?? 0, Math.floor(expiresAtMs / 1000));
  }

  markDue(vnode: number): void {
    this.byVnode.set(vnode, new Uint32Array(this.cellsPerVnode));
  }

  keepOnly(isKept: (vnode: number) => boolean): void {
    for (const vnode of this.byVnode.keys()) if (!isKept(vnode)) this.byVnode.delete(vnode);
  }

  dueVnodes(atMs: number): number[] {
    return [...this.byVnode].flatMap(([vnode, cells]) =>
      firstDue(cells, 0, atMs) < cells.length ? vnode : [],
    );
  }

  /** Empties a vnode's due cells, and returns their ranges of prefixes. The caller must add their rows again. */
  takeDue(vnode: number, atMs: number): [first: number, end: number][] {
    const cells = this.byVnode.get(vnode) ?? new Uint32Array();
    const ranges: [number, number][] = [];
    for (let i = firstDue(cells, 0, atMs); i < cells.length; i = firstDue(cells, i + 1, atMs)) {
      cells[i] = NEVER;
      const first = (vnode * this.cellsPerVnode + i) * this.cellWidth;
      const last = ranges.at(-1);
      if (last?.[1] === first) last[1] += this.cellWidth;
      else ranges.push([first, first + this.cellWidth]);
    }
    return ranges;
  }
}

function firstDue(cells: Uint32Array, from: number, atMs: number): number {
  const second = Math.floor(atMs / 1000);
  let i = from;
  while (i < cells.length && (cells[i] as number) > second) i++;
  return i;
}
