/** Formats numbers and text for human readers. JSON output carries the exact values. */
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  // 1023.95 would print as 1024.0 of the smaller unit.
  while (value >= 1023.95 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${UNITS[unit] ?? ''}`;
}

/** Adds thousands separators, independently of the locale. */
export function formatCount(count: number): string {
  // The first toLocaleString takes 17 ms to load its data.
  if (Number.isSafeInteger(count)) return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
  return count.toLocaleString('en-US', { maximumFractionDigits: 0 });
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

/**
 * Makes untrusted text safe for one line of a terminal, by escaping every character that could move the
 * cursor, hide text or forge a line.
 */
export function printable(text: string): string {
  return text.toWellFormed().replace(UNPRINTABLE, escaped);
}

const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

function escaped(char: string): string {
  return `\\u{${(char.codePointAt(0) ?? 0).toString(16)}}`;
}

/** Escapes only line breaks, for a log line or table cell that does not go to a terminal. */
export function oneLine(text: string): string {
  return text.replace(/[\n\r]/g, escaped);
}

/**
 * Escapes a value for a terminal, but keeps line breaks, tabs, and the joiners that emoji and some scripts
 * need.
 */
export function printableValue(text: string): string {
  return text.replace(/(?![\n\t]|\r\n)[\p{Cc}\p{Bidi_Control}]/gu, escaped);
}

/**
 * Returns equivalent JSON that is safe for a terminal. `JSON.stringify` escapes only the control characters
 * below U+0020.
 */
export function printableJson(json: string): string {
  return json.replace(UNPRINTABLE, (char) =>
    char < ' '
      ? char
      : char.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  );
}

export function formatReplicasChange({ from, to }: { readonly from: number; readonly to: number }): string {
  return `N ${from} to ${to}`;
}
