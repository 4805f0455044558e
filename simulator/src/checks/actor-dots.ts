import type { History } from '@circlet/shared/causality/history.ts';
import { Bits } from './bits.ts';

/**
 * Maps each dot of one key to its write, as seen on the disks. This gives an independent view of which writes
 * a history covers.
 */
export class ActorDots {
  private readonly actors = new Map<string, IssuedDots>();

  private readonly early: ReadonlyMap<string, number>;

  /** `early` has each actor's last early dot, which a response can cover before any disk has it (rule 57). */
  constructor(early: ReadonlyMap<string, number> = new Map()) {
    this.early = early;
  }

  /** Records a dot. Returns the write that it already identified, or undefined if the dot is new. */
  learn(actor: string, counter: number, write: number): number | undefined {
    const issued = this.actors.getOrInsertComputed(actor, () => ({ writes: [], covers: [] }));
    const known = issued.writes[counter - 1];
    if (known !== undefined && known >= 0) return known;
    // Fill the gap with dots that have not been seen on any disk.
    while (issued.writes.length < counter) {
      issued.writes.push(-1);
      issued.covers.push(issued.covers.at(-1) ?? new Bits());
    }
    issued.writes[counter - 1] = write;
    for (let i = counter - 1; i < issued.covers.length; i++) {
      issued.covers[i] = (issued.covers[i] ?? new Bits()).copy().add(write);
    }
    return undefined;
  }

  /** Returns the writes that have a dot in the history, and the number of its dots that were never issued. */
  coverOf({ actors, ranges }: History): { readonly writes: Bits; readonly unissued: number } {
    const writes = new Bits();
    let unissued = 0;
    for (const [i, actor] of actors.entries()) {
      const actorRanges = ranges[i] ?? [];
      const issued = this.actors.get(actor);
      for (let at = 0; at < actorRanges.length; at += 2) {
        const last = actorRanges[at + 1] ?? 0;
        const unseen = collect(issued, actorRanges[at] ?? 0, last, writes);
        unissued += Math.min(unseen, Math.max(0, last - (this.early.get(actor) ?? 0)));
      }
    }
    return { writes, unissued };
  }
}

interface IssuedDots {
  /** The write of each dot, indexed by counter - 1; -1 for a dot that has not been seen. */
  readonly writes: number[];
  /** `covers[n - 1]` is the set of writes of the first n dots. A history is nearly always such a prefix. */
  readonly covers: Bits[];
}

/**
 * Adds the writes of dots `first` to `last` to `writes`. Returns how many of these dots lie beyond the last
 * one issued.
 */
function collect(issued: IssuedDots | undefined, first: number, last: number, writes: Bits): number {
  if (issued === undefined) return last - first + 1;
  const known = Math.min(last, issued.writes.length);
  if (first === 1 && known > 0) {
    const cover = issued.covers[known - 1];
    if (cover !== undefined) writes.addAll(cover);
  } else {
    for (let counter = first; counter <= known; counter++) {
      const write = issued.writes[counter - 1] ?? -1;
      if (write >= 0) writes.add(write);
    }
  }
  return last - Math.max(known, first - 1);
}
