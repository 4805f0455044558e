import { type MergeTerm, termText } from './laws.ts';
import type { StoredValue } from './stored.ts';

/** Enough for a value with a few fields. A longer result is shown from just before the first difference. */
const CHARS_MAX = 200;
const CHARS_BEFORE = 40;

/** Formats a counter-example: the inputs as a, b and c, and below them the results that differ. */
export function counterExample(
  title: string,
  values: readonly StoredValue[],
  results: readonly (readonly [MergeTerm, StoredValue])[],
): string {
  const inputs = values.map((value, index) => `  ${'abc'.charAt(index)} = ${excerpt(readable(value), 0)}`);
  const texts = results.map(([, result]) => readable(result));
  const from = Math.max(0, firstDifference(texts) - CHARS_BEFORE);
  const outputs = results.map(
    ([term], index) => `  ${termText(term)} = ${excerpt(texts[index] ?? '', from)}`,
  );
  return [title, ...inputs, ...outputs].join('\n');
}

/**
 * Returns text unchanged, or quoted if it has outer spaces or control characters. Returns binary data in
 * hexadecimal.
 */
function readable({ value }: StoredValue): string {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value);
    return /^\S(.*\S)?$/u.test(text) && !/\p{Cc}/u.test(text) ? text : JSON.stringify(text);
  } catch {
    return `bytes ${Buffer.from(value).toString('hex')}`;
  }
}

function excerpt(text: string, from: number): string {
  if (text.length <= CHARS_MAX) return text;
  const part = text.slice(from, from + CHARS_MAX);
  return `${from > 0 ? '...' : ''}${part}${from + CHARS_MAX < text.length ? '...' : ''}`;
}

function firstDifference([one = '', other = one]: readonly string[]): number {
  let index = 0;
  while (index < one.length && one[index] === other[index]) index++;
  return index;
}
