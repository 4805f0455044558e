import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import { slotsIn } from '@circlet/shared/ring/topology.ts';
import type { Tally } from '../request/quorum.ts';

/**
 * One copy of a write. The quorum counts slots, not nodes: an owner and the fallbacks used in its place are
 * one copy, because their hints are deleted once the owner has the write. Counting nodes would let copies
 * that are about to become one satisfy W.
 */
export interface Copy {
  /**
   * The slot in the vnode's preference list: the node's own, or that of the node for which it holds a hint.
   */
  readonly slot: number;
  /**
   * Which of the slot's two nodes the copy is for while the slot moves: the owner or the transition replica.
   */
  readonly role: 'owner' | 'transition';
  /** The copy is a hint on a fallback. */
  readonly isHint: boolean;
  /**
   * The copy is on a refilling member. A coordinator that has not learned of the refill may still read that
   * member's old disk, so the copy counts like a fallback's until the refill ends, by when all other owners
   * know.
   */
  readonly isRefilling: boolean;
  status: 'idle' | 'open' | 'acked' | 'failed';
}

type Nodes = Pick<PreferenceList, 'owners' | 'transitionReplicas' | 'resize' | 'removed'>;

/** Counts the slots that have acknowledged the write and the slots that still can. */
export function tallyOf(copies: readonly Copy[], nodes: Nodes): Tally {
  const tally = { owners: 0, others: 0, ownersOpen: 0, othersOpen: 0 };
  for (let slot = 0; slot < nodes.owners.length; slot++) count(tally, slotStatus(slot, copies, nodes));
  return tally;
}

/** Counts the slots of the other N, while N changes. No slot moves then, so each has one node. */
export function tallyOfSlots(copies: readonly Copy[], { owners }: Nodes, slots: number): Tally {
  const tally = { owners: 0, others: 0, ownersOpen: 0, othersOpen: 0 };
  for (const slot of slotsIn(slots))
    count(tally, bestOf(slot, slot < owners.length ? 'owner' : 'transition', copies));
  return tally;
}

function count(tally: Record<SlotStatus, number>, status: SlotStatus | undefined): void {
  if (status === 'owners') tally.owners++;
  else if (status === 'ownersOpen') tally.ownersOpen++;
  else if (status === 'others') tally.others++;
  else if (status === 'othersOpen') tally.othersOpen++;
}

/**
 * Whether a slot counts towards W. A slot that a join adds is not read yet, so its copy would not overlap any read
 * quorum. A slot that a change of N adds or removes counts for the larger N.
 */
export function isCounted(slot: number, { owners, resize }: Nodes): boolean {
  return slot < owners.length || resize !== undefined;
}

/** The field of the tally that a slot counts in. */
type SlotStatus = keyof Tally;

/**
 * Returns how a slot counts. Coordinators learn of each phase of a move at different times, so some read the
 * slot's owner while others read its transition replica. A moving slot therefore has the write only when both
 * nodes have it (rules 10 and 13).
 */
function slotStatus(slot: number, copies: readonly Copy[], nodes: Nodes): SlotStatus | undefined {
  const owner = bestOf(slot, 'owner', copies);
  const transitionReplica = nodes.transitionReplicas[slot];
  if (transitionReplica === undefined) return owner;
  const transition = bestOf(slot, 'transition', copies);
  // A coordinator that has not learned of a removal may still read the removed disk (rule 45).
  if (nodes.removed?.includes(transitionReplica) === true) return asHint(owner);
  if (nodes.removed?.includes(nodes.owners[slot] ?? '') === true) return asHint(transition);
  if (owner === transition) return owner;
  if (owner === undefined || transition === undefined) return undefined;
  if (!isOpen(owner) && !isOpen(transition)) return 'others';
  return isOfOwner(owner) && isOfOwner(transition) ? 'ownersOpen' : 'othersOpen';
}

const asHint = (status: SlotStatus | undefined) => status && (isOpen(status) ? 'othersOpen' : 'others');
const isOpen = (status: SlotStatus) => status === 'ownersOpen' || status === 'othersOpen';
const isOfOwner = (status: SlotStatus) => status === 'owners' || status === 'ownersOpen';

const countsAsOwner = ({ isHint, isRefilling }: Copy) => !isHint && !isRefilling;

/**
 * Returns the best status among the copies for one of a slot's nodes: the node's own copy and the hints for
 * it.
 */
function bestOf(slot: number, role: Copy['role'], copies: readonly Copy[]): SlotStatus | undefined {
  let best: SlotStatus | undefined;
  for (const copy of copies) {
    if (copy.slot !== slot || copy.role !== role) continue;
    if (copy.status === 'acked') {
      if (countsAsOwner(copy)) return 'owners';
      best = 'others';
    } else if (copy.status !== 'failed' && best !== 'others') {
      best = countsAsOwner(copy) || best === 'ownersOpen' ? 'ownersOpen' : 'othersOpen';
    }
  }
  return best;
}
