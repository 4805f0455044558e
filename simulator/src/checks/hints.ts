import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { HintPage, HintPull } from '@circlet/shared/protocol/node-node/hint.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { PairMap } from '../world/pair-map.ts';
import { type Copies, type StoredEntry, isCovered } from './copies.ts';
import type { Losses } from './losses.ts';
import { isPresent, isReplicaOf, slotsOf, targetSlotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** The whole passes that rule 10 requires. */
const PASSES_MIN = 5;

/** A target's passes in one epoch over the hints that one node holds for it, as the bus shows them. */
interface Passes {
  /** When the latest pass began. */
  beganMs: number;
  /** How many passes have reached their last page, and when the latest of those began. */
  whole: number;
  wholeSinceMs: number;
  lastPageMs: number;
}

/**
 * Checks that a hint is deleted only when its targets have all of its writes (invariant 7), including targets
 * that got the slot through a move (invariant 10).
 */
export class Hints {
  private readonly copies: Copies;
  private readonly losses: Losses;
  private readonly options: WatchOptions;
  /** When each hint last gained a target, by pod and key. */
  private readonly targetAddedMs = new Map<string, number>();
  /** By holder and epoch, and by target. */
  private readonly passes = new PairMap<string, string, Passes>();

  constructor(copies: Copies, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.losses = losses;
    this.options = options;
  }

  /**
   * The number of hints on all disks. Excludes hints that reappeared when a former member's disk was rolled
   * back.
   */
  get held(): number {
    const { newest } = this.copies.topologies;
    return [...this.copies.disks].reduce((sum, [pod, { hints }]) => {
      const isRolledBack = !isPresent(newest, pod) && this.losses.hasDiskLoss(pod);
      return sum + (isRolledBack ? 0 : hints.size);
    }, 0);
  }

  onChanged(pod: string, key: Uint8Array, before: StoredEntry | undefined, after: StoredEntry): void {
    if (hasNewTarget(before, after)) this.targetAddedMs.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    if (before !== undefined) this.checkDelivered(pod, key, before, after.hintSlots);
  }

  onDeleted(pod: string, key: Uint8Array, before: StoredEntry | undefined): void {
    if (before !== undefined) this.checkDelivered(pod, key, before, 0);
  }

  onPull(holder: string, target: string, epoch: number, { after }: HintPull): void {
    if (after.length > 0) return;
    const beganMs = this.options.nowMs();
    const id = `${holder}/${epoch}`;
    this.passes.set(id, target, { ...(this.passes.get(id, target) ?? NO_PASSES), beganMs });
  }

  onPage(holder: string, target: string, epoch: number, { more, next }: HintPage): void {
    const passes = this.passes.get(`${holder}/${epoch}`, target);
    if (passes === undefined) return;
    passes.lastPageMs = this.options.nowMs();
    if (more || next.length > 0) return;
    passes.whole++;
    passes.wholeSinceMs = passes.beganMs;
  }

  /** Checks that the nodes for which a hint is no longer held have all of its writes. */
  private checkDelivered(pod: string, key: Uint8Array, hint: StoredEntry, slotsLeft: number): void {
    const ring = this.copies.topologies.of(pod);
    if (ring === undefined) return;
    const slots = targetSlotsOf(ring, hint.hintSlots) & ~targetSlotsOf(ring, slotsLeft);
    if (slots === 0) return;
    slotsOf(ring, key).forEach(({ owner, transitionReplica }, slot) => {
      if ((slots & (1 << slot)) === 0) return;
      const present = (node: string | undefined): node is string =>
        node !== undefined && !ring.isRemoved(node);
      const nodes = [owner, transitionReplica].filter(present);
      if (nodes.length === 0) this.giveUpStandIn(ring, pod, key, hint);
      const others = slotsOf(ring, key).filter((_, each) => (slotsLeft & (1 << each)) === 0);
      for (const node of nodes.length > 0 ? nodes : others.map((each) => each.owner).filter(present)) {
        const row = this.copies.rowOf(node, key);
        if (row !== undefined && isCovered(hint.state, row.state)) continue;
        if (this.losses.hadState(node, key, hint.state)) this.losses.loseCopy(key, hint.state);
        else this.options.blame('I7', `${pod} dropped a hint whose writes ${node} does not have`);
      }
    });
  }

  /** The hint for a slot without a node is a copy, which only a holder that takes part in a move may give up (rule 45). */
  private giveUpStandIn(ring: Ring, pod: string, key: Uint8Array, hint: StoredEntry): void {
    const isMoving = ring.member(pod)?.state === 'leaving' || isReplicaOf(ring, key, pod);
    const isForAll = ring.resize !== undefined || hint.hintSlots >= 2 ** ring.slots;
    if (isMoving || isForAll) this.losses.loseStandIn(key, hint.state);
    else this.options.blame('I7', `${pod} dropped a hint before the removed member had an heir`);
  }

  /**
   * Checks a node's report, in this epoch, that it is ready for the next phase of a move. The node must hold
   * no hint for a future owner (rule 10), and a leaving node must hold no hint at all (rule 6). Targets
   * gained after `sinceMs` are exempt, because the report may have been sent earlier. So is a future owner
   * that keeps up with its hints (rule 10), if its last whole pass began before it became this hint's target.
   */
  checkReadyReport(pod: string, epoch: number, sinceMs: number): void {
    const ring = this.copies.topologies.of(pod);
    if (ring?.topology.epoch !== epoch || ring.topology.move?.phase !== 'filling') return;
    const isLeaving = ring.member(pod)?.state === 'leaving';
    for (const [name, { hintSlots, covered }] of this.copies.diskOf(pod).hints) {
      const addedMs = this.targetAddedMs.get(`${pod}/${name}`) ?? Number.POSITIVE_INFINITY;
      if (addedMs > sinceMs) continue;
      if (isLeaving) this.options.blame('I7', `${pod} reported that it can leave, but holds a hint`);
      const lacks = (node: string | undefined): node is string =>
        node !== undefined && !ring.isRemoved(node) && !covered.includes(ring.member(node)?.disk ?? '');
      const keepsUp = (node: string): boolean => {
        const { lastPageMs, whole, wholeSinceMs } = this.passes.get(`${pod}/${epoch}`, node) ?? NO_PASSES;
        return lastPageMs > sinceMs && whole >= PASSES_MIN && wholeSinceMs < addedMs;
      };
      const target = slotsOf(ring, fromLatin1(name))
        .filter((_, slot) => (hintSlots & (1 << slot)) !== 0)
        .map(({ transitionReplica }) => transitionReplica)
        .find((node) => lacks(node) && !keepsUp(node));
      if (target !== undefined)
        this.options.blame('I10', `${pod} reported that ${target} can serve reads, but holds a hint for it`);
    }
  }
}

const NO_PASSES: Readonly<Passes> = { beganMs: 0, whole: 0, wholeSinceMs: 0, lastPageMs: 0 };

function hasNewTarget(before: StoredEntry | undefined, { hintSlots, covered }: StoredEntry): boolean {
  return (
    before === undefined ||
    (hintSlots & ~before.hintSlots) !== 0 ||
    !before.covered.every((disk) => covered.includes(disk))
  );
}
