import { median, medianInterval } from './statistics.ts';

/** One figure per round, under each name. */
export class Samples extends Map<string, number[]> {
  add(name: string, figure: number): void {
    this.set(name, [...(this.get(name) ?? []), figure]);
  }

  /** Adds each figure under its name, after `prefix`. */
  addAll(prefix: string, figures: Readonly<Record<string, number>>): void {
    for (const [name, figure] of Object.entries(figures)) this.add(`${prefix} ${name}`, figure);
  }

  /** Takes over the figures of `other`, with `prefix` before each name. */
  include(other: Samples, prefix = ''): this {
    for (const [name, figures] of other) this.set(prefix + name, figures);
    return this;
  }

  median(name: string): number {
    return median(this.get(name) ?? []);
  }

  /** Formats the median, and the range of the rounds. */
  spread(name: string, digits = 0): string {
    const figures = this.get(name) ?? [];
    const [low, high] = [Math.min(...figures), Math.max(...figures)];
    return `${median(figures).toFixed(digits)} (${low.toFixed(digits)} to ${high.toFixed(digits)})`;
  }

  /** Formats the median of the ratios within each round, and how uncertain that median is. */
  ratio(name: string, base: string): string {
    const ratios = (this.get(name) ?? []).map(
      (figure, round) => figure / (this.get(base)?.[round] ?? Number.NaN),
    );
    const { low, high, confidence } = medianInterval(ratios);
    const interval = `${low.toFixed(2)} to ${high.toFixed(2)}, ${Math.floor(100 * confidence)} % confidence`;
    return `${median(ratios).toFixed(2)} (${ratios.length === 1 ? 'one round: uncertainty unknown' : interval})`;
  }
}

/** Plays `warmUps` rounds whose figures are dropped, and then `rounds` that count. */
export async function runRounds(
  rounds: number,
  play: (samples: Samples, round: number) => Promise<void>,
  warmUps = 0,
): Promise<Samples> {
  const samples = new Samples();
  for (let round = -warmUps; round < rounds; round++) await play(round < 0 ? new Samples() : samples, round);
  return samples;
}

/** Reverses the order in every other round, so that no contender always runs first. */
export function inTurn<T>(round: number, contenders: readonly T[]): readonly T[] {
  return round % 2 === 0 ? contenders : contenders.toReversed();
}
