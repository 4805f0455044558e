import { canonicalJson } from './canonical-json.ts';
import { numbersIn, parseJson, withNumbers } from './long-numbers.ts';
import { recombine } from './recombine.ts';
import { type StoredValue, storedSample } from './stored.ts';

/** One to three distinct values on which the laws are tested. */
export interface Case {
  readonly values: readonly StoredValue[];
  readonly isGenerated: boolean;
}

/** These counts add up to about 2,000 merges. With up to ten samples, every pair of samples is tested. */
const GENERATED = 32;
const PAIRS = 45;
const TRIPLES = 18;

/**
 * Builds the test cases, smallest first, so that the first counter-example is the easiest to read. Shrinking
 * one afterwards would often give a value that the module does not accept.
 */
export function casesOf(samples: readonly unknown[], random: () => number): readonly Case[] {
  const given = distinct(samples.map(storedSample));
  const structured = samples.filter(
    (sample) => !(typeof sample === 'string' || sample instanceof Uint8Array),
  );
  const generated = Array.from({ length: structured.length > 0 ? GENERATED : 0 }, () =>
    storedSample(recombine(structured, random)),
  );
  const all = distinct([...given, ...generated]);
  const groups = [
    ...all.map((_, index) => [index]),
    ...[given.length, all.length].flatMap((among) => [
      ...draw(2, among, PAIRS, random),
      ...draw(3, among, TRIPLES, random),
    ]),
  ];
  // `all` includes the samples, so some groups were drawn twice.
  return [...new Map(groups.map((group) => [group.join(), group])).values()]
    .map((group) => ({
      values: group.map((index) => all[index] as StoredValue),
      isGenerated: group.some((index) => index >= given.length),
    }))
    .toSorted((one, other) => one.values.length - other.values.length || bytesIn(one) - bytesIn(other));
}

/**
 * Builds cases from the samples with long integers in the place of theirs: each beside the sample that it was made from, and
 * beside the one before it.
 */
export function longCasesOf(samples: readonly StoredValue[]): readonly (readonly StoredValue[])[] {
  const pairs = samples.flatMap((sample) => {
    const text = new TextDecoder().decode(sample.value);
    if (!numbersIn(text).some((number) => Number.isSafeInteger(Number(number)))) return [];
    const long = withNumbers(text, lengthened);
    return [[{ ...sample, value: Buffer.from(canonicalJson(long)) }, sample] as const];
  });
  return [...pairs, ...pairs.slice(1).map(([long], index) => [pairs[index]?.[0] as StoredValue, long])];
}

/** The results keep their order, and are so close together that a `number` cannot tell them apart. */
function lengthened(source: string, value: number): unknown {
  return Number.isSafeInteger(value) ? 1_234_567_890_123_456_789n + BigInt(value) : parseJson(source);
}

/** Removes values whose bytes equal those of an earlier one. */
export function distinct(values: readonly StoredValue[]): readonly StoredValue[] {
  const byBytes = new Map<string, StoredValue>();
  for (const stored of values) {
    const bytes = Buffer.from(stored.value).toString('latin1');
    if (!byBytes.has(bytes)) byBytes.set(bytes, stored);
  }
  return [...byBytes.values()];
}

/** Draws up to `count` groups of `size` distinct indexes below `among`. */
function draw(size: number, among: number, count: number, random: () => number): readonly number[][] {
  const groups = new Map<string, number[]>();
  // With this many tries, a small set of possible groups is almost always drawn in full.
  for (let tries = 20 * count; tries > 0 && groups.size < count; tries--) {
    const chosen = new Set(Array.from({ length: size }, () => Math.floor(random() * among)));
    const group = [...chosen].toSorted((a, b) => a - b);
    if (group.length === size) groups.set(group.join(), group);
  }
  return [...groups.values()];
}

function bytesIn({ values }: Case): number {
  return values.reduce((sum, { value }) => sum + value.length, 0);
}
