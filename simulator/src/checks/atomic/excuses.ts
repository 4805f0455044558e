import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { replicasChangeOf, type Ring } from '@circlet/shared/ring/topology.ts';
import { type Copies, isCovered } from '../copies.ts';
import { isGivenUp, type QuorumConfig, jointConfigsOf, slotsOf } from '../topologies.ts';
import type { AtomicLedger } from './ledger.ts';

interface LostRow {
  readonly pod: string;
  readonly ledger: AtomicLedger;
  readonly lost: KeyState;
}

/**
 * Excuses an atomic key when a fault destroys votes in a way that the protocol is not promised to survive.
 * A fault that destroys nothing, or only what enough other replicas still have, excuses nothing.
 */
export class Excuses {
  private readonly copies: Copies;
  private readonly ledgers: readonly AtomicLedger[];
  /** Whether a node has lost its row of the key and has not recovered it yet. */
  private readonly isUnrepaired: (pod: string, key: Uint8Array) => boolean;
  /** The rows that pods have lost in a rollback, until they recover. */
  private forgotten: LostRow[] = [];
  /** The rows that pods have lost during a move that can still be cancelled. */
  private lostWhileFilling: LostRow[] = [];

  constructor(copies: Copies, ledgers: readonly AtomicLedger[], isUnrepaired: Excuses['isUnrepaired']) {
    this.copies = copies;
    this.ledgers = ledgers;
    this.isUnrepaired = isUnrepaired;
  }

  /** Runs a fault that may destroy rows of the pod. A pod that `isRolledBack` may not notice its loss. */
  during(pod: string, injectFault: () => void, isRolledBack: boolean): void {
    const rows = this.ledgers.map(({ key }) => this.copies.rowOf(pod, key)?.state);
    injectFault();
    const { newest } = this.copies.topologies;
    this.ledgers.forEach((ledger, i) => {
      const lost = rows[i];
      if (newest === undefined || lost === undefined || this.has(pod, ledger.key, lost)) return;
      const slots = nodesBySlot(newest, ledger.key);
      if (!slots.flat().includes(pod)) return;
      this.onLost(ledger, newest, pod, lost);
      if (isRolledBack) this.forgotten.push({ pod, ledger, lost });
      if (newest.topology.move?.phase === 'filling') this.lostWhileFilling.push({ pod, ledger, lost });
    });
  }

  /** The pod votes without having noticed its rollback, so a majority that lacks its former votes can now form. */
  onServedUnaware(pod: string): void {
    const { newest } = this.copies.topologies;
    for (const { ledger, lost } of this.forgotten.filter((each) => each.pod === pod)) {
      if (newest !== undefined && isMajority(newest, ledger.key, (node) => !this.has(node, ledger.key, lost)))
        ledger.excuse('disk rolled back');
    }
  }

  onRecovered(pod: string): void {
    this.forgotten = this.forgotten.filter((each) => each.pod !== pod);
  }

  private hasForgotten(pod: string, ledger: AtomicLedger): boolean {
    return this.forgotten.some(
      (each) => each.pod === pod && each.ledger === ledger && !this.has(pod, ledger.key, each.lost),
    );
  }

  /** Treats the disk of a member that is replaced as dead as lost. */
  onNextTopology(last: Ring, next: Ring): void {
    // A cancelled move drops its copies, so they no longer make up for what a majority of the owners has lost.
    if (last.topology.move?.phase === 'filling' && next.topology.move === undefined)
      for (const { pod, ledger, lost } of this.lostWhileFilling)
        if (!this.has(pod, ledger.key, lost)) this.onLost(ledger, next, pod, lost);
    if (next.topology.move?.phase !== 'filling') this.lostWhileFilling = [];
    const isReplaced = (node: string) => isGivenUp(last, next, node);
    for (const ledger of this.ledgers) {
      const slots = nodesBySlot(last, ledger.key);
      // Replaced members that still run can go on choosing values under the old topology.
      if (isMajority(last, ledger.key, isReplaced)) ledger.excuse('majority replaced');
      for (const pod of slots.flat().filter(isReplaced)) {
        const lost = this.copies.rowOf(pod, ledger.key)?.state;
        if (lost !== undefined) this.onLost(ledger, last, pod, lost, next.isRemoved(pod));
      }
    }
  }

  /** A node that knows of its loss recovers from all other owners, so one remaining copy is enough. */
  private onLost(ledger: AtomicLedger, ring: Ring, pod: string, lost: KeyState, isRemoval = false): void {
    const { key } = ledger;
    const slots = nodesBySlot(ring, key);
    // A new owner may already have reported that it is filled. The move then ends before the loss is known,
    // and the previous owner drops its row.
    const isSwitching = ring.topology.move?.phase === 'switching';
    const kept = slots.filter(([owner]) => !isSwitching || owner !== pod);
    // No refill follows a removal, so all previous owners drop their rows before the heir fetches.
    const remaining = kept.flatMap((nodes) => (isSwitching && isRemoval ? nodes.slice(0, 1) : nodes));
    const change = replicasChangeOf(ring.topology);
    for (const config of jointConfigsOf(ring, key)) {
      // For the same reason, the owners that remain when N falls cannot rely on the others.
      const isRemaining = change !== undefined && change.to < change.from && config.replicas === change.to;
      const sources = isRemaining
        ? config.slots.flatMap(({ nodes }) => nodes)
        : change === undefined
          ? remaining
          : slots.flat();
      if (isRemaining && !sources.includes(pod)) continue;
      // The disk of a removed member may be intact, but no node can fetch from it.
      if (sources.some((node) => node !== pod && !ring.isRemoved(node) && this.has(node, key, lost)))
        continue;
      if (
        isMajorityOf(
          config,
          (node) => node === pod || this.isUnrepaired(node, key) || this.hasForgotten(node, ledger),
        )
      )
        ledger.excuse('majority lost');
    }
  }

  private has(pod: string, key: Uint8Array, state: KeyState): boolean {
    const row = this.copies.rowOf(pod, key);
    return row !== undefined && isCovered(state, row.state);
  }
}

/** Returns the owner of each slot, and the transition replica of one that moves. */
export function nodesBySlot(ring: Ring, key: Uint8Array): readonly (readonly string[])[] {
  return slotsOf(ring, key)
    .map(({ owner, transitionReplica }) => [owner, transitionReplica].filter((node) => node !== undefined))
    .filter((nodes) => nodes.length > 0);
}

/** While N changes, a majority under either N is one. */
function isMajority(ring: Ring, key: Uint8Array, counts: (node: string) => boolean): boolean {
  return jointConfigsOf(ring, key).some((config) => isMajorityOf(config, counts));
}

function isMajorityOf({ replicas, slots }: QuorumConfig, counts: (node: string) => boolean): boolean {
  return 2 * slots.filter(({ nodes }) => nodes.some(counts)).length > replicas;
}
