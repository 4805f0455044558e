/**
 * A JSON number is long if a JavaScript `number` does not hold it. A module reads a long integer as a `bigint`, and a long
 * fraction as the nearest `number`.
 */

/** Matches every long number, and much else. A reviver makes the parser several times slower. */
const MAYBE_LONG = /(?<![\d.])[\d.]{16}|\d[eE][+-]?\d{3}/;

/** Parses JSON, with a `bigint` for every integer beyond 2^53. Throws a SyntaxError if the text is not JSON. */
export function parseJson(text: string): unknown {
  if (!MAYBE_LONG.test(text)) return JSON.parse(text);
  return withNumbers(text, (source, value) => (isLongInteger(source) ? BigInt(source) : value));
}

/** Returns the numbers of a JSON text as they are written. Any other text has none. */
export function numbersIn(text: string): string[] {
  const numbers: string[] = [];
  try {
    withNumbers(text, (source) => numbers.push(source));
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  return numbers;
}

export function longNumbersIn(text: string): string[] {
  if (!MAYBE_LONG.test(text)) return [];
  return numbersIn(text).filter((number) => isLongInteger(number) || isLongFraction(number));
}

/** Parses JSON, with what `replace` returns in the place of each number. */
export function withNumbers(text: string, replace: (source: string, value: number) => unknown): unknown {
  return JSON.parse(text, (_name, value: unknown, context?: { readonly source?: string }) =>
    typeof value === 'number' ? replace(context?.source ?? '', value) : value,
  );
}

export function isLongInteger(number: string): boolean {
  return /^-?\d+$/.test(number) && !Number.isSafeInteger(Number(number));
}

/** Reading and writing it would give another number, as for 0.12345678901234567890, 1e400 and 1e-400. */
function isLongFraction(number: string): boolean {
  const written = `${Number(number)}`;
  return written !== number && decimalOf(written) !== decimalOf(number);
}

/** Returns one text for all spellings of a number: its sign, its significant digits and its exponent. */
export function decimalOf(number: string): string {
  const [mantissa = '', exponent = '0'] = number.toLowerCase().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  const digits = (whole + fraction).replace(/^-?0*/, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  if (end === 0) return '0';
  const sign = whole.startsWith('-') ? '-' : '';
  return `${sign}${digits.slice(0, end)}e${Number(exponent) + digits.length - fraction.length}`;
}
