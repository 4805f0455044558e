import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';

/** The random distributions from which a plan is drawn, all from one seed. */
export class Draw {
  private readonly prng: Prng;

  constructor(seed: number) {
    this.prng = new Prng(seed);
  }

  /** Returns a uniform number in [0, 1). */
  share(): number {
    return this.prng.next();
  }

  chance(p: number): boolean {
    return this.prng.next() < p;
  }

  /** Returns an integer from `least` to `most`, inclusive. */
  between(least: number, most: number): number {
    return least + Math.floor(this.prng.next() * (most - least + 1));
  }

  pick<T>(from: readonly T[]): T {
    return must(from[Math.floor(this.prng.next() * from.length)], 'something to pick from');
  }

  /** Returns a log-uniform number from `least` to `most`. */
  scale(least: number, most: number): number {
    return least * (most / least) ** this.prng.next();
  }

  /** Returns an exponentially distributed wait, for a mean rate of `perMs` events per millisecond. */
  waitMs(perMs: number): number {
    return -Math.log(1 - this.prng.next()) / perMs;
  }

  /** Returns a random non-empty subset, which is a proper one if there are at least two items. */
  some<T>(from: readonly T[]): readonly T[] {
    return this.shuffled(from).slice(0, this.between(1, Math.max(1, from.length - 1)));
  }

  shuffled<T>(items: readonly T[]): readonly T[] {
    const drawn = items.map((item) => ({ item, at: this.prng.next() }));
    return drawn.toSorted((a, b) => a.at - b.at).map(({ item }) => item);
  }
}
