import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { type Copies, type Held, isCovered } from './copies.ts';
import type { Losses } from './losses.ts';
import { slotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** A hint goes when those whom it is owed to have all that was in it (I7), also when they came to it by a move (I10). */
export class Hints {
  private readonly copies: Copies;
  private readonly losses: Losses;
  private readonly options: WatchOptions;
  /** Since when a pod has owed a hint to all whom it owes it now, by pod and key. */
  private readonly owesSinceMs = new Map<string, number>();

  constructor(copies: Copies, losses: Losses, options: WatchOptions) {
    this.copies = copies;
    this.losses = losses;
    this.options = options;
  }

  /** On all disks, but for those that a disk which has left the cluster and went back in time has once more. */
  get held(): number {
    const { newest } = this.copies.topologies;
    return [...this.copies.disks].reduce((sum, [pod, { hints }]) => {
      const isOfThePast = newest?.member(pod) === undefined && this.losses.isForgetful(pod);
      return sum + (isOfThePast ? 0 : hints.size);
    }, 0);
  }

  changed(pod: string, key: Uint8Array, before: Held | undefined, after: Held): void {
    if (owesMore(before, after)) this.owesSinceMs.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    if (before !== undefined) this.discharged(pod, key, before, before.owed & ~after.owed);
  }

  gone(pod: string, key: Uint8Array, before: Held | undefined): void {
    if (before !== undefined) this.discharged(pod, key, before, before.owed);
  }

  /** The hint for these slots is gone: their nodes must have all that was in it. */
  private discharged(pod: string, key: Uint8Array, hint: Held, slots: number): void {
    const ring = this.copies.topologies.of(pod);
    if (slots === 0 || ring === undefined) return;
    slotsOf(ring, key).forEach(({ owner, second }, slot) => {
      if ((slots & (1 << slot)) === 0) return;
      for (const node of [owner, second]) {
        if (node === undefined) continue;
        const row = this.copies.rowOf(node, key);
        if (row !== undefined && isCovered(hint.state, row.state)) continue;
        if (this.losses.had(node, key, hint.state)) this.losses.ofGone(key, hint.state);
        else this.options.blame('I7', `${pod} dropped a hint that ${node} does not have`);
      }
    });
  }

  /**
   * Rule 10: who says, in a topology of this epoch, that it is ready for the next step of a move, owes no hint to one that is read
   * then, and who leaves owes none at all (rule 6). What it has come to owe since `sinceMs` it may not have known of.
   */
  saidReady(pod: string, epoch: number, sinceMs: number): void {
    const ring = this.copies.topologies.of(pod);
    if (ring?.topology.epoch !== epoch || ring.topology.moveSchema?.phase !== 'filling') return;
    const leaves = ring.member(pod)?.state === 'leaving';
    for (const [name, { owed, covered }] of this.copies.diskOf(pod).hints) {
      if ((this.owesSinceMs.get(`${pod}/${name}`) ?? Number.POSITIVE_INFINITY) > sinceMs) continue;
      if (leaves) this.options.blame('I7', `${pod} says that it can leave, and holds a hint`);
      const lacks = (node: string | undefined): node is string =>
        node !== undefined && !covered.includes(ring.member(node)?.disk ?? '');
      const owedTo = slotsOf(ring, fromLatin1(name))
        .filter((_, slot) => (owed & (1 << slot)) !== 0)
        .map(({ second }) => second)
        .find(lacks);
      if (owedTo !== undefined)
        this.options.blame('I10', `${pod} says that ${owedTo} can be read, and holds a hint for it`);
    }
  }
}

function owesMore(before: Held | undefined, { owed, covered }: Held): boolean {
  return (
    before === undefined ||
    (owed & ~before.owed) !== 0 ||
    !before.covered.every((disk) => covered.includes(disk))
  );
}
