/** Numbers for reading; JSON output carries the exact ones. */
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

/** Thousands apart, in the same way everywhere: output must not depend on the locale. */
export function formatCount(count: number): string {
  // The first toLocaleString takes 17 ms to load its data.
  if (Number.isSafeInteger(count)) return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
  return count.toLocaleString('en-US', { maximumFractionDigits: 0 });
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

/**
 * Text from the cluster, a file or an argument, on one line and harmless to a terminal: what could move the cursor,
 * hide text or forge a line is shown as an escape.
 */
export function printable(text: string): string {
  return text.toWellFormed().replace(UNPRINTABLE, escaped);
}

const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

function escaped(char: string): string {
  return `\\u{${(char.codePointAt(0) ?? 0).toString(16)}}`;
}

/** For a line of a log or a table that goes to no terminal: only what would forge another line is escaped. */
export function oneLine(text: string): string {
  return text.replace(/[\n\r]/g, escaped);
}

/** A value for a terminal. It keeps its lines and tabs, and the joiners that emoji and some scripts need. */
export function printableValue(text: string): string {
  return text.replace(/(?![\n\t]|\r\n)[\p{Cc}\p{Bidi_Control}]/gu, escaped);
}

/** JSON with the same meaning that is harmless to a terminal. `JSON.stringify` escapes only the first 32 characters. */
export function printableJson(json: string): string {
  return json.replace(UNPRINTABLE, (char) =>
    char < ' '
      ? char
      : char.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  );
}
