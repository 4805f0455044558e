import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import { type Copy, isCounted, tallyOf } from './copies.ts';
import type { OperationEnv } from '../rpc/operation.ts';
import type { Tally } from '../request/quorum.ts';

/** A node that is to have a copy, and how far that has got. */
export interface Target extends Copy {
  readonly node: string;
  sentMs: number;
  /** Parts of the state it has not acknowledged yet, by request. */
  readonly unacked: Set<number>;
}

/** Where the copies of a write go (Dynamo, section 4.6): to the owners, and for each that cannot take it to a fallback. */
export class Placement {
  preferences: PreferenceList = { owners: [], lead: '', transitionReplicas: [], fallbacks: [] };
  /** In the order they were chosen. A handful: looked through faster than a map is made. */
  targets: Target[] = [];

  of(node: string): Target | undefined {
    return this.targets.find((target) => target.node === node);
  }

  add(env: OperationEnv, node: string, slot: number, half: Copy['half'], isHint: boolean): Target {
    const isRefilling = env.ring.member(node)?.state === 'refilling';
    const target: Target = {
      node,
      slot,
      half,
      isHint,
      isRefilling,
      status: 'idle',
      sentMs: 0,
      unacked: new Set(),
    };
    this.targets.push(target);
    return target;
  }

  /** A fallback for a node that cannot take the write: it owes it the hint. */
  useFallback(env: OperationEnv, slot: number, half: Copy['half']): Target | undefined {
    if (!isCounted(slot, this.preferences)) return undefined;
    const next = this.preferences.fallbacks.find(
      (name) => this.of(name) === undefined && env.node(name).isWritable(env.nowMs),
    );
    if (next === undefined) return undefined;
    env.count('write_hinted');
    return this.add(env, next, slot, half, true);
  }

  tally(): Tally {
    return tallyOf(this.targets, this.preferences);
  }

  /** Every copy and hint that could be placed is: nothing is under way any more. */
  get isSettled(): boolean {
    return this.targets.every(
      ({ slot, status }) => status === 'acked' || status === 'failed' || !isCounted(slot, this.preferences),
    );
  }

  /** Somebody was given up on who may have it, and say so yet. */
  get isAnyLate(): boolean {
    return this.targets.some(
      ({ slot, status, unacked }) =>
        status === 'failed' && unacked.size > 0 && isCounted(slot, this.preferences),
    );
  }
}

/** What is owed is owed to the slot, and so to both its nodes while it moves: one of them will be no owner in the end. */
export function slotsOwed({ slot, isHint }: Copy): number {
  return isHint ? 1 << slot : 0;
}
