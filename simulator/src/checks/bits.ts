/**
 * A bitset of small integers. The checks represent a set of one key's writes this way, so that comparing two
 * sets costs one word per 32 writes.
 */
export class Bits {
  private readonly words: number[];

  constructor(words: number[] = []) {
    this.words = words;
  }

  static of(...members: readonly number[]): Bits {
    const bits = new Bits();
    for (const member of members) bits.add(member);
    return bits;
  }

  copy(): Bits {
    return new Bits(this.words.slice());
  }

  has(member: number): boolean {
    return ((this.words[member >>> 5] ?? 0) & (1 << (member & 31))) !== 0;
  }

  add(member: number): this {
    const word = member >>> 5;
    this.growTo(word + 1);
    this.words[word] = (this.words[word] ?? 0) | (1 << (member & 31));
    return this;
  }

  delete(member: number): void {
    const word = member >>> 5;
    if (word < this.words.length) this.words[word] = (this.words[word] ?? 0) & ~(1 << (member & 31));
  }

  addAll(other: Bits): this {
    const { words } = other;
    this.growTo(words.length);
    for (let i = 0; i < words.length; i++) this.words[i] = (this.words[i] ?? 0) | (words[i] ?? 0);
    return this;
  }

  removeAll(other: Bits): this {
    const n = Math.min(this.words.length, other.words.length);
    for (let i = 0; i < n; i++) this.words[i] = (this.words[i] ?? 0) & ~(other.words[i] ?? 0);
    return this;
  }

  keepAll(other: Bits): this {
    for (let i = 0; i < this.words.length; i++) this.words[i] = (this.words[i] ?? 0) & (other.words[i] ?? 0);
    return this;
  }

  /** Returns the smallest member that is not in `other`, or undefined if there is none. */
  firstNotIn(other: Bits): number | undefined {
    for (let i = 0; i < this.words.length; i++) {
      const missing = (this.words[i] ?? 0) & ~(other.words[i] ?? 0);
      if (missing !== 0) return 32 * i + 31 - Math.clz32(missing & -missing);
    }
    return undefined;
  }

  /** Returns the smallest member of both sets. */
  firstCommon(other: Bits): number | undefined {
    for (let i = 0; i < this.words.length; i++) {
      const common = (this.words[i] ?? 0) & (other.words[i] ?? 0);
      if (common !== 0) return 32 * i + 31 - Math.clz32(common & -common);
    }
    return undefined;
  }

  last(): number | undefined {
    const i = this.words.findLastIndex((word) => word !== 0);
    return i < 0 ? undefined : 32 * i + 31 - Math.clz32(this.words[i] ?? 0);
  }

  *members(): Iterable<number> {
    for (let i = 0; i < this.words.length; i++) {
      for (let word = this.words[i] ?? 0; word !== 0; word &= word - 1) {
        yield 32 * i + 31 - Math.clz32(word & -word);
      }
    }
  }

  private growTo(words: number): void {
    while (this.words.length < words) this.words.push(0);
  }
}
