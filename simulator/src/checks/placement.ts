import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Bits } from './bits.ts';
import { closureOf, type Copies, countOf, type Held } from './copies.ts';
import type { WriteRecord } from './key-ledger.ts';
import type { Losses } from './losses.ts';
import { keeps, type SlotNodes, slotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** An acknowledged write is on as many slots as was promised when that is said (I6), and wherever the slots go (I10). */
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
   * A write that was begun at `askedMs` is acknowledged: W distinct disks have it, each for a slot of its own, and PW owners. A slot
   * that moves has it when both its nodes do (rule 10). `rings`: the coordinator's when it was asked and when it answered. The value
   * may have been read behind the write, and a move may have begun between the two.
   */
  acknowledged(
    key: Uint8Array,
    record: WriteRecord,
    need: { readonly any: number; readonly owners: number },
    askedMs: number,
    rings: readonly Ring[],
  ): void {
    if (this.losses.isSince(key, askedMs)) return;
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const has = (node: string) => {
      const row = this.copies.rowOf(node, key);
      return row !== undefined && closureOf(ledger, row.state).has(record.index);
    };
    const name = latin1(key);
    const holdersFor = (ring: Ring, slot: number) =>
      [...this.copies.disks].flatMap(([pod, { hints }]) => {
        if (ring.member(pod) === undefined) return [];
        const hint = hints.get(name);
        const isHeld = hint !== undefined && (hint.owed & (1 << slot)) !== 0;
        return isHeld && closureOf(ledger, hint.state).has(record.index) ? [pod] : [];
      });
    const counts = [...rings, ...this.afterMove(key, rings)].map((ring) => {
      const slots = slotsOf(ring, key)
        .map((of, slot) => ({ ...of, slot }))
        .filter(({ owner }) => owner !== undefined);
      const byOwners = slots.filter((of) => nodesOf(of).every(has));
      const others = slots.filter((of) => !byOwners.includes(of)).map(({ slot }) => holdersFor(ring, slot));
      return { owners: byOwners.length, any: byOwners.length + distinct(others, byOwners.flatMap(nodesOf)) };
    });
    const { blame } = this.options;
    const any = Math.max(...counts.map((of) => of.any));
    const owners = Math.max(...counts.map((of) => of.owners));
    if (any < need.any) blame('I6', `${record.name} is acknowledged with ${any} copies of ${need.any}`);
    if (owners < need.owners)
      blame('I6', `${record.name} is acknowledged by ${owners} owners of ${need.owners}`);
  }

  /** A node that has answered may have dropped its row since, in a topology that the coordinator has not heard of: that one counts then. */
  private afterMove(key: Uint8Array, rings: readonly Ring[]): readonly Ring[] {
    return rings.flatMap((ring) =>
      slotsOf(ring, key)
        .flatMap(nodesOf)
        .flatMap((node) => {
          const its = this.copies.topologies.of(node);
          const isLater = its !== undefined && its.topology.epoch > ring.topology.epoch;
          return isLater && !keeps(its, key, node) && this.copies.rowOf(node, key) === undefined ? [its] : [];
        }),
    );
  }

  /** Rule 10: with those who are read from now on, what was acknowledged is on as many slots and disks as before. */
  changedOwners(): void {
    for (const key of this.options.keys()) {
      const writes = this.options.ledgerOf(key)?.writes.filter(({ outcome }) => outcome === 'ok') ?? [];
      const { slots, disks } = this.copies.spreadOf(key);
      const few = (of: readonly Bits[]) => writes.find((record) => countOf(of, record) < record.copies);
      const [unread, huddled] = [few(slots), few(disks)];
      const blame = ({ name, copies }: WriteRecord, where: string) =>
        this.options.blame('I10', `${name} is ${where} now, and ${copies} acknowledged it`);
      if (unread !== undefined) blame(unread, `read from ${countOf(slots, unread)} slots`);
      else if (huddled !== undefined) blame(huddled, `on ${countOf(disks, huddled)} disks`);
    }
  }

  /** Who keeps a row no more lets it go when all that was acknowledged in it is with those who do. */
  dropped(pod: string, key: Uint8Array, before: Held | undefined): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined || before === undefined) return;
    const slots = this.copies.slots(key);
    for (const index of closureOf(ledger, before.state).members()) {
      const write = ledger.writes[index];
      if (write?.outcome === 'ok' && !slots.some((slot) => slot.has(index)))
        this.options.blame('I10', `${pod} drops ${write.name}, which no owner has`);
    }
  }
}

function nodesOf({ owner, second }: SlotNodes): readonly string[] {
  return [owner, second].filter((node) => node !== undefined);
}

/** For how many slots there is a holder who counts for no other: whoever stands in for two owners is one copy. */
function distinct(holders: readonly (readonly string[])[], taken: readonly string[]): number {
  const [first, ...others] = holders;
  if (first === undefined) return 0;
  const free = first.filter((pod) => !taken.includes(pod));
  return Math.max(distinct(others, taken), ...free.map((pod) => 1 + distinct(others, [...taken, pod])));
}
