export const NO_HEADER_ADVICE =
  'If the file has no header, name its columns with --columns, or number them with --no-header';

const NUMBER = /^[+-]?\d+(?:[.,]\d+)*$/;
/** Fractions, dates, mail addresses and UUIDs. Whole numbers are missing, because years often name columns. */
const UNLIKE_NAMES = [
  /^[+-]?\d+[.,]\d+$/,
  /^\d+[-/.]\d+[-/.]\d+/,
  /^\S+@\S+\.\w+$/,
  /^[\da-f]{8}-[\da-f-]{27}$/i,
];

/** The longest mail address. Its pattern is slow on a longer text. */
const UNLIKE_NAME_LENGTH_MAX = 254;

export function isNumber(field: string): boolean {
  return NUMBER.test(field.trim());
}

/** Whether the header may be a record like the row below it. Numbers can be names, so this is never certain. */
export function looksLikeRecord(header: readonly string[], row: readonly string[], keyAt: number): boolean {
  const columns = header.map((name, at) => [name.trim(), row[at]?.trim() ?? ''] as const);
  const [keyName = '', key = ''] = columns[keyAt] ?? [];
  if (isNumber(keyName) && (isNumber(key) || key === '')) return true;
  if (keyName !== key && shapeOf(keyName) === shapeOf(key)) return true;
  if (columns.some(([name, field]) => /\p{L}/u.test(name) && isNumber(field))) return false;
  return columns
    .filter((texts) => texts.every(({ length }) => length <= UNLIKE_NAME_LENGTH_MAX))
    .some(([name, field]) => UNLIKE_NAMES.some((kind) => kind.test(name) && kind.test(field)));
}

/** `A-7` and `A-12` have the same shape. */
function shapeOf(field: string): string {
  return field.replaceAll(/\d+/g, '0');
}
