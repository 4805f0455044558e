import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import { type Copy, isCounted, tallyOf, tallyOfSlots } from './copies.ts';
import type { OperationEnv } from '../rpc/operation.ts';
import type { Quorum } from '../client.ts';
import { quorumFor, type Tally, type QuorumVerdict, writeVerdict } from '../request/quorum.ts';

/** A node that should receive a copy, and the progress of that copy. */
export interface Target extends Copy {
  readonly node: string;
  sentMs: number;
  /** The ids of the merge requests, one per state part, that the node has not acknowledged yet. */
  unacked: readonly number[];
  /** The node has refused its copy, and would do so again. */
  hasRefused: boolean;
}

export interface PlacementEnv extends Pick<OperationEnv, 'ring' | 'nowMs' | 'count'> {
  node(name: string): { isWritable(nowMs: number, freesSpace?: boolean): boolean };
}

export const NO_REQUESTS: readonly number[] = [];
export const NO_PREFERENCES: PreferenceList = { owners: [], lead: '', transitionReplicas: [], fallbacks: [] };

/**
 * Tracks where a write's copies go (Dynamo, section 4.6): to the owners, and to a fallback for each
 * unavailable owner.
 */
export class Placement {
  preferences: PreferenceList = NO_PREFERENCES;
  /** In the order chosen. There are so few that scanning them is faster than building a map. */
  targets: Target[] = [];

  targetOf(node: string): Target | undefined {
    return this.targets.find((target) => target.node === node);
  }

  add(env: PlacementEnv, node: string, slot: number, role: Copy['role'], form: 'row' | 'hint'): Target {
    const isRefilling = env.ring.member(node)?.state === 'refilling';
    const target: Target = {
      node,
      slot,
      role,
      isHint: form === 'hint',
      isRefilling,
      status: 'idle',
      sentMs: 0,
      unacked: NO_REQUESTS,
      hasRefused: false,
    };
    this.targets.push(target);
    return target;
  }

  /**
   * Adds the next writable fallback, if there is one, to hold a hint for a slot whose node cannot take the
   * write.
   */
  useFallback(env: PlacementEnv, slot: number, role: Copy['role']): Target | undefined {
    if (!isCounted(slot, this.preferences) || !this.needsHint(slot, role)) return undefined;
    // An owner that was sent its copy again can fail a second time.
    if (
      this.targets.some(
        (each) => each.isHint && each.slot === slot && each.role === role && each.status !== 'failed',
      )
    )
      return undefined;
    const next = this.preferences.fallbacks.find(
      (name) => this.targetOf(name) === undefined && env.node(name).isWritable(env.nowMs),
    );
    if (next === undefined) return undefined;
    env.count('write_hinted');
    return this.add(env, next, slot, role, 'hint');
  }

  /** A removed member needs none, unless its slot has no other node yet (rule 45). */
  private needsHint(slot: number, role: Copy['role']): boolean {
    const { owners, transitionReplicas, removed } = this.preferences;
    const isPresent = (name: string | undefined) => name !== undefined && removed?.includes(name) !== true;
    if (role === 'transition') return isPresent(transitionReplicas[slot]);
    return isPresent(owners[slot]) || !isPresent(transitionReplicas[slot]);
  }

  /**
   * `quorum` is what `requested` means under the current N. While N changes, the write needs a joint quorum:
   * `requested` must be met under both the old and the new N (rule 38).
   */
  verdict(quorum: Quorum, requested = quorum): QuorumVerdict {
    if (this.preferences.resize === undefined)
      return writeVerdict(quorum, tallyOf(this.targets, this.preferences));
    const decisive = this.decisiveQuorum(quorum, requested);
    return writeVerdict(decisive.quorum, decisive.tally);
  }

  /** Returns the quorum and the count that decide the write: of a joint quorum, the half further from success. */
  decisiveQuorum(quorum: Quorum, requested = quorum): { readonly quorum: Quorum; readonly tally: Tally } {
    const { targets, preferences } = this;
    const { resize } = preferences;
    const current = { quorum, tally: tallyOf(targets, preferences) };
    if (resize === undefined) return current;
    const other = {
      quorum: quorumFor(requested, resize.replicas),
      tally: tallyOfSlots(targets, preferences, resize.slots),
    };
    const isOtherDecisive =
      writeVerdict(quorum, current.tally).kind === 'met' ||
      writeVerdict(other.quorum, other.tally).kind === 'impossible';
    return isOtherDecisive ? other : current;
  }

  /** How many owners have the write. */
  get ownersAcked(): number {
    let count = 0;
    for (const { role, isHint, isRefilling, status } of this.targets)
      if (role === 'owner' && !isHint && !isRefilling && status === 'acked') count++;
    return count;
  }

  get refusedHints(): number {
    return this.targets.filter(({ isHint, hasRefused }) => isHint && hasRefused).length;
  }

  /** Whether every copy and hint that counts has been acknowledged or has failed. */
  get isSettled(): boolean {
    return this.targets.every(
      ({ slot, status }) => status === 'acked' || status === 'failed' || !isCounted(slot, this.preferences),
    );
  }

  /** Whether a target that timed out may still acknowledge. */
  get isAnyLate(): boolean {
    return this.targets.some(
      ({ slot, status, unacked }) =>
        status === 'failed' && unacked.length > 0 && isCounted(slot, this.preferences),
    );
  }
}

/**
 * Returns the bit mask of the slots that a hint is for. A hint targets a slot, and so both of its nodes
 * during a move, because only one of the two will be the owner in the end.
 */
export function hintSlotsOf({ slot, isHint }: Copy): number {
  return isHint ? 1 << slot : 0;
}
