import type { Quorum } from '@circlet/coordinator/core/client.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Bits } from './bits.ts';
import { closureOf, type Copies, countOf, type StoredEntry } from './copies.ts';
import type { WriteRecord } from './key-ledger.ts';
import type { Losses } from './losses.ts';
import { needOf } from './resizes.ts';
import {
  isPresent,
  isReplicaOf,
  type QuorumConfig,
  jointConfigsOf,
  type SlotNodes,
  slotsOf,
  targetSlotsOf,
} from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks that a write is on the promised number of slots when it is acknowledged (invariant 6), and stays so
 * when slots move (invariant 10).
 */
export class Placement {
  private readonly copies: Copies;
  private readonly losses: Losses;
  private readonly options: WatchOptions;

  constructor(copies: Copies, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.losses = losses;
    this.options = options;
  }

  /**
   * Checks an acknowledged write that was sent at `sentMs`: W distinct disks have it, each for a different
   * slot, and PW of them are owners. A moving slot counts when both of its nodes have the write (rule 10).
   * While N changes, that holds under each N (rule 38).
   *
   * `rings` are the coordinator's rings at the request and at the response. They can differ because a move
   * may begin between the write and the read that returns its value.
   */
  checkAcknowledged(
    key: Uint8Array,
    record: WriteRecord,
    quorum: Quorum,
    sentMs: number,
    rings: readonly Ring[],
  ): void {
    if (this.losses.hasLossSince(key, sentMs)) return;
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const has = (node: string) => {
      const row = this.copies.rowOf(node, key);
      return row !== undefined && closureOf(ledger, row.state).has(record.index);
    };
    const name = latin1(key);
    const holdersFor = (ring: Ring, slot: number) =>
      [...this.copies.disks].flatMap(([pod, { hints }]) => {
        if (!isPresent(ring, pod)) return [];
        const hint = hints.get(name);
        const isHeld =
          hint !== undefined &&
          (targetSlotsOf(this.copies.topologies.of(pod) ?? ring, hint.hintSlots) & (1 << slot)) !== 0;
        return isHeld && closureOf(ledger, hint.state).has(record.index) ? [pod] : [];
      });
    const shortfallOf = (ring: Ring, { replicas, slots }: QuorumConfig) => {
      const byOwners = slots.filter(({ nodes }) => nodes.every((node) => has(node) && !ring.isRemoved(node)));
      const others = slots
        .filter((each) => !byOwners.includes(each))
        .map(({ slot, nodes }) => {
          // Beside a removed node, the slot's other node counts like a holder (rule 45).
          const heirs = nodes.some((node) => ring.isRemoved(node))
            ? nodes.filter((node) => !ring.isRemoved(node))
            : [];
          return [...holdersFor(ring, slot), ...heirs.filter(has)];
        });
      // A holder that takes part in a move may have given up the hint for a slot without a node already (rule 45).
      const vacant = slots.filter(({ nodes }) => nodes.every((node) => ring.isRemoved(node))).length;
      const copies =
        Math.min(vacant, record.lostSince.copies) +
        byOwners.length +
        distinct(
          others,
          byOwners.flatMap(({ nodes }) => nodes),
        );
      const need = needOf(quorum, replicas);
      if (copies < need.copies) return [`with ${copies} of ${need.copies} copies`];
      return byOwners.length < need.owners ? [`by ${byOwners.length} of ${need.owners} owners`] : [];
    };
    const shortfalls = [...rings, ...this.afterMove(key, rings)].map((ring) =>
      jointConfigsOf(ring, key).flatMap((config) => shortfallOf(ring, config)),
    );
    if (shortfalls.every((each) => each.length > 0))
      this.options.blame('I6', `${record.name} was acknowledged ${shortfalls[0]?.[0]}`);
  }

  /**
   * Returns the later rings, unknown to the coordinator, under which a node has dropped its row since it
   * replied. The write may be counted under those.
   */
  private afterMove(key: Uint8Array, rings: readonly Ring[]): readonly Ring[] {
    return rings.flatMap((ring) =>
      slotsOf(ring, key)
        .flatMap(nodesOf)
        .flatMap((node) => {
          const nodeRing = this.copies.topologies.of(node);
          const isLater = nodeRing !== undefined && nodeRing.topology.epoch > ring.topology.epoch;
          return isLater && !isReplicaOf(nodeRing, key, node) && this.copies.rowOf(node, key) === undefined
            ? [nodeRing]
            : [];
        }),
    );
  }

  /**
   * Checks that after a change of owners every acknowledged write is on as many slots and disks as before
   * (rule 10).
   */
  checkOwnerChange(): void {
    for (const key of this.options.keys()) {
      const writes = this.options.ledgerOf(key)?.writes.filter(({ outcome }) => outcome === 'ok') ?? [];
      const { slots, disks } = this.copies.spreadOf(key);
      const firstShortOn = (each: readonly Bits[]) =>
        writes.find((record) => countOf(each, record) < record.copies);
      const [shortOfSlots, shortOfDisks] = [firstShortOn(slots), firstShortOn(disks)];
      const blame = ({ name, copies }: WriteRecord, where: string) =>
        this.options.blame('I10', `${name} is now ${where}, but ${copies} copies were acknowledged`);
      if (shortOfSlots !== undefined) blame(shortOfSlots, `on ${countOf(slots, shortOfSlots)} slots`);
      else if (shortOfDisks !== undefined) blame(shortOfDisks, `on ${countOf(disks, shortOfDisks)} disks`);
    }
  }

  /** Checks that a former owner drops a row only when the current owners have its acknowledged writes. */
  checkDropped(pod: string, key: Uint8Array, before: StoredEntry | undefined): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined || before === undefined) return;
    const slots = this.copies.slots(key);
    for (const index of closureOf(ledger, before.state).members()) {
      const write = ledger.writes[index];
      if (write?.outcome === 'ok' && !slots.some((slot) => slot.has(index)))
        this.options.blame('I10', `${pod} dropped ${write.name}, which no owner has`);
    }
  }
}

function nodesOf({ owner, transitionReplica }: SlotNodes): readonly string[] {
  return [owner, transitionReplica].filter((node) => node !== undefined);
}

/**
 * Counts the slots that can each be given a different holder. One fallback for two owners is a single copy.
 */
function distinct(holders: readonly (readonly string[])[], taken: readonly string[]): number {
  const [first, ...others] = holders;
  if (first === undefined) return 0;
  const free = first.filter((pod) => !taken.includes(pod));
  return Math.max(distinct(others, taken), ...free.map((pod) => 1 + distinct(others, [...taken, pod])));
}
