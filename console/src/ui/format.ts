/** Shown for a value that the coordinator does not know. */
const UNKNOWN = '–';

const WHOLE = new Intl.NumberFormat('en');
const ROUNDED = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });

export function formatCount(count: number | null | undefined): string {
  return typeof count === 'number' ? WHOLE.format(count) : UNKNOWN;
}

/** Rounds to three significant digits. */
export function formatNumber(value: number | null | undefined): string {
  return typeof value === 'number' ? ROUNDED.format(value) : UNKNOWN;
}

export function formatBytes(bytes: number | null | undefined): string {
  if (typeof bytes !== 'number') return UNKNOWN;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${ROUNDED.format(bytes / 1024 ** power)} ${units[power]}`;
}

const TIME_UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const;

export function formatDuration(ms: number | null | undefined): string {
  if (typeof ms !== 'number') return UNKNOWN;
  const [unit, size] = TIME_UNITS.find(([, each]) => ms >= each) ?? ['ms', 1];
  return `${ROUNDED.format(ms / size)} ${unit}`;
}

/** Returns "1 key" or "2 keys". */
export function plural(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}
