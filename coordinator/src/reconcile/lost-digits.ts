import { decimalOf, isLongInteger, longNumbersIn } from './long-numbers.ts';

/** Runs the module on other texts in the place of the siblings', and returns the text of its result. */
type MergeTexts = (texts: readonly string[]) => string;

/**
 * Returns whether a result lacks a long number of the siblings only because it is long.
 *
 * A module can round a number without an error, by its own `JSON.parse` or `Number`, or pass over a `bigint` where it tests
 * for a `number`. It can also leave a number out on purpose, as a maximum does. Only the first two are losses.
 */
export function losesDigits(siblings: readonly string[], result: () => string, merge: MergeTexts): boolean {
  const long = [...new Set(siblings.flatMap(longNumbersIn))];
  if (long.length === 0) return false;
  const kept = numeralsIn(result());
  const fractions = long.filter((number) => !isLongInteger(number));
  return (
    roundsFraction(fractions, siblings, kept) ||
    losesInteger(long.filter(isLongInteger), siblings, kept, merge)
  );
}

function roundsFraction(
  fractions: readonly string[],
  siblings: readonly string[],
  kept: readonly string[],
): boolean {
  if (fractions.length === 0) return false;
  const stored = new Set(siblings.flatMap(numeralsIn).map(decimalOf));
  const exact = new Set(kept.map(decimalOf));
  const nearest = new Set(kept.map(Number));
  return fractions.some((fraction) => {
    const number = Number(fraction);
    // `JSON.stringify` writes an infinite number as null.
    if (!exact.has(decimalOf(fraction))) return nearest.has(number) || !Number.isFinite(number);
    // The result may have it whole in one place, and rounded in another.
    const rounded = decimalOf(`${number}`);
    return exact.has(rounded) && !stored.has(rounded);
  });
}

/**
 * Merges again with a short stand-in for each long integer, in the same order of size. The result must have each integer as
 * often as that one has its stand-in.
 */
function losesInteger(
  integers: readonly string[],
  siblings: readonly string[],
  kept: readonly string[],
  merge: MergeTexts,
): boolean {
  if (integers.length === 0) return false;
  const largestFirst = [...new Set(integers.map(unsigned))].toSorted(
    (a, b) => b.length - a.length || (a < b ? 1 : -1),
  );
  const standIns = new Map(largestFirst.map((digits, rank) => [digits, `${STAND_IN_MAX - rank}`]));
  // Strings change too, because an id can be a number in one place and a member's name in another.
  const shortened = (text: string): string =>
    text.replace(DIGITS, (digits) => standIns.get(digits) ?? digits);
  let expected: string;
  try {
    expected = merge(siblings.map(shortened));
  } catch {
    // A module that accepts these numbers only as `bigint`s was written for them.
    return false;
  }
  const [wanted, found] = [numeralsIn(expected), kept].map((numbers) => Map.groupBy(numbers, unsigned));
  return standIns
    .entries()
    .some(([digits, standIn]) => (found?.get(digits)?.length ?? 0) < (wanted?.get(standIn)?.length ?? 0));
}

/** Below the largest safe integer, which applications store as a mark. */
const STAND_IN_MAX = 9e15 - 1;
/** A whole run of digits that is no part of a fraction. */
const DIGITS = /(?<![\d.])\d{16,}(?![\d.eE])/g;

/** Returns whatever is written like a number, also in strings and members' names: `String(id)` is as rounded as `id`. */
function numeralsIn(text: string): readonly string[] {
  return text.match(/-?\d+(\.\d+)?([eE][+-]?\d+)?/g) ?? [];
}

function unsigned(number: string): string {
  return number.replace('-', '');
}
