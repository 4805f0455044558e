import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { AntiEntropyOptions } from '../anti-entropy/anti-entropy.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { log, type Cycle } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Usage } from '../usage/usage.ts';
import type { Repairer } from './repairer.ts';
import { type OnRow, Scrub } from './scrub.ts';

/** The state that belongs to one topology. */
interface TopologyState {
  readonly ring: Ring;
  readonly trees: Trees;
  readonly usage: Usage;
  readonly scrub: Scrub;
  /** An extra pass of the scrub, before a lower N takes effect. */
  readonly verifier: Scrub | undefined;
}

/** Paces the passes of the {@link Scrub}, and acts on the damage that they find. */
export class Scrubber {
  private readonly options: AntiEntropyOptions;
  private readonly replicas: Replicas;
  private readonly pruner: Pruner;
  private readonly repairer: Repairer;
  private state: TopologyState | undefined;
  /** What the scrub may still read in this second. */
  private quota: SliceSize | undefined;

  constructor(options: AntiEntropyOptions, replicas: Replicas, pruner: Pruner, repairer: Repairer) {
    this.options = options;
    this.replicas = replicas;
    this.pruner = pruner;
    this.repairer = repairer;
  }

  /** Switches to a new topology. The current pass goes on, unless the trees are new. */
  adopt(ring: Ring, trees: Trees, usage: Usage, onScrubbed: OnRow): void {
    const { name, store } = this.options;
    const scrub =
      this.state?.trees === trees
        ? this.state.scrub
        : new Scrub(
            store,
            trees,
            ring.vnodes,
            (at, state, nowMs) => this.pruner.isPrunable(at, state, nowMs),
            onScrubbed,
          );
    const isKept = ring.topology.owners.some((_, vnode) => ring.outlastsShrinking(vnode, name));
    const mustVerify = isKept && ring.topology.move?.phase === 'filling';
    const verifier = mustVerify ? new Scrub(store, trees, ring.vnodes, () => false) : undefined;
    this.state = { ring, trees, usage, scrub, verifier };
  }

  /** Runs once a second while the node is ready. */
  tick({ now }: Cycle): void {
    const { repair } = this.options;
    if (repair !== undefined) this.quota = this.state?.scrub.quota(repair.scrubRowsPerSecond, now.monoMs);
  }

  get isDue(): boolean {
    return this.quota !== undefined;
  }

  get progress(): number | undefined {
    return this.state?.scrub.progress;
  }

  scrubNext(cycle: Cycle, size: SliceSize): Work | undefined {
    const { state, quota } = this;
    if (state === undefined || quota === undefined) return undefined;
    const allowed = { rows: Math.min(size.rows, quota.rows), bytes: Math.min(size.bytes, quota.bytes) };
    const read = this.scrub(cycle, state, state.scrub, allowed);
    const left = { rows: quota.rows - read.rows, bytes: quota.bytes - read.bytes };
    this.quota = left.rows > 0 && left.bytes > 0 && state.scrub.isInPass ? left : undefined;
    return read;
  }

  get vnodesToVerify(): number {
    return this.state?.verifier === undefined ? 0 : this.state.ring.vnodes;
  }

  get unverifiedVnodes(): number {
    return this.state?.verifier?.unverifiedVnodes ?? 0;
  }

  /**
   * Reads the next rows before other owners drop their copies (rule 38). A fetch compares Merkle trees, in which a row
   * that has silently gone bad still looks intact.
   */
  verify(cycle: Cycle, size: SliceSize): Work | undefined {
    const { state } = this;
    if (state?.verifier === undefined || this.unverifiedVnodes === 0) return undefined;
    return this.scrub(cycle, state, state.verifier, size);
  }

  /** The number of rows with something to reap, as far as the scrub has seen. */
  get reapableRows(): number {
    return this.state?.scrub.reapableRows ?? 0;
  }

  private scrub(cycle: Cycle, { usage }: TopologyState, scrub: Scrub, { rows, bytes }: SliceSize): Work {
    const { monoMs } = cycle.now;
    const { suspects, vanished, unindexed, read } = scrub.runSlice(rows, cycle.now, bytes);
    for (const prefix of suspects) this.repairer.onCorruptRow(prefix, monoMs);
    if (vanished > 0) {
      cycle.effects.push(log('alarm', 'rows_vanished', { leaves: vanished }));
      usage.discard(monoMs);
      this.options.store.recountRows?.();
    }
    // A scan for changes has passed over such rows.
    if (vanished > 0 || unindexed.length > 0) this.replicas.changes.outdateAll();
    if (unindexed.length === 0 || this.options.store.readOnly) return read;
    cycle.effects.push(log('alarm', 'names_damaged', { names: unindexed.length }));
    for (const at of unindexed) this.options.store.reindex(at);
    return read;
  }
}
