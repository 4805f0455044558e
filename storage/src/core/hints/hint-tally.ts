/** What a node is owed, of the hints that can be read. */
export interface Owed {
  readonly target: string;
  readonly keys: number;
  readonly bytes: number;
  /** Wall clock of the oldest of them, as of the last whole pass over all hints. */
  readonly oldestAtMs: number;
}

/** A slot of a vnode: the number of the vnode times the most slots that there can be, and its own. */
export type Place = number;

/** A hint as it counts. */
export interface Counted {
  /** All that it is owed to. */
  readonly places: readonly Place[];
  /** Their nodes, without those that cover it. */
  readonly targets: readonly string[];
  readonly bytes: number;
  readonly hintedAtMs: number;
}

/**
 * What the hints of a ledger come to: counted from the rows, then kept in step with them. Slots stay what they are when their
 * owners change, so what is owed to the new ones is known without reading a hint.
 */
export class HintTally {
  /** Of all hints, each once, however many nodes are owed it. */
  bytes = 0;
  private readonly byPlace = new Sums<Place>();
  private readonly byTarget = new Sums<string>();

  /** In name order. */
  get owed(): readonly Owed[] {
    return [...this.byTarget.all]
      .map(([target, sum]) => ({ target, ...sum }))
      .toSorted((a, b) => (a.target < b.target ? -1 : 1));
  }

  of(target: string): number {
    return this.byTarget.all.get(target)?.keys ?? 0;
  }

  /** Slots that something is owed to. */
  get places(): readonly Place[] {
    return [...this.byPlace.all.keys()];
  }

  add({ places, targets, bytes, hintedAtMs }: Counted): void {
    this.bytes += bytes;
    const one = { keys: 1, bytes, oldestAtMs: hintedAtMs };
    for (const place of places) this.byPlace.add(place, one);
    for (const target of targets) this.byTarget.add(target, one);
  }

  remove({ places, targets, bytes }: Counted): void {
    this.bytes -= bytes;
    for (const place of places) this.byPlace.remove(place, bytes);
    for (const target of targets) this.byTarget.remove(target, bytes);
  }

  /** The slots have other nodes, of which none covers anything yet. A pass that was under way begins anew. */
  moved(nodes: readonly (readonly string[])[]): void {
    this.byTarget.clear();
    this.byPlace.seen.clear();
    for (const [place, sum] of this.byPlace.all)
      for (const target of nodes[place] ?? []) this.byTarget.add(target, sum);
  }

  /** A pass over all hints came by this one, or it was written while one is under way. */
  saw({ places, targets, hintedAtMs }: Counted): void {
    for (const place of places) this.byPlace.saw(place, hintedAtMs);
    for (const target of targets) this.byTarget.saw(target, hintedAtMs);
  }

  /** The pass is over. */
  passed(): void {
    this.byPlace.passed();
    this.byTarget.passed();
  }

  clear(): void {
    this.bytes = 0;
    this.byPlace.clear();
    this.byTarget.clear();
  }
}

type Sum = { -readonly [Field in Exclude<keyof Owed, 'target'>]: Owed[Field] };

class Sums<Key> {
  readonly all = new Map<Key, Sum>();
  /** The oldest in the pass that is under way. */
  readonly seen = new Map<Key, number>();

  add(key: Key, more: Readonly<Sum>): void {
    const sum = this.all.get(key);
    if (sum === undefined) {
      this.all.set(key, { ...more });
      return;
    }
    sum.keys += more.keys;
    sum.bytes += more.bytes;
    sum.oldestAtMs = Math.min(sum.oldestAtMs, more.oldestAtMs);
  }

  /** One hint less. */
  remove(key: Key, bytes: number): void {
    const sum = this.all.get(key);
    if (sum === undefined) return;
    sum.keys--;
    sum.bytes -= bytes;
    if (sum.keys === 0) this.all.delete(key);
  }

  saw(key: Key, hintedAtMs: number): void {
    this.seen.set(key, Math.min(this.seen.get(key) ?? hintedAtMs, hintedAtMs));
  }

  passed(): void {
    for (const [key, sum] of this.all) sum.oldestAtMs = this.seen.get(key) ?? sum.oldestAtMs;
    this.seen.clear();
  }

  clear(): void {
    this.all.clear();
    this.seen.clear();
  }
}
