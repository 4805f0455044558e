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

export function formatDuration(ms: number | null | undefined, rounding?: 'whole'): string {
  if (typeof ms !== 'number') return UNKNOWN;
  const [unit, size] = TIME_UNITS.find(([, each]) => ms >= each) ?? ['ms', 1];
  return `${ROUNDED.format(rounding === 'whole' ? Math.round(ms / size) : ms / size)} ${unit}`;
}

/** Returns "1 key" or "2 keys". */
export function plural(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}

const NAMES_MAX = 5;

/** Returns "a, b and c", or the first few names and the number of the others. */
export function listOf(names: readonly string[]): string {
  const shown =
    names.length > NAMES_MAX
      ? [...names.slice(0, NAMES_MAX - 1), `${names.length - NAMES_MAX + 1} others`]
      : names;
  return new Intl.ListFormat('en-GB').format(shown);
}

const CLOCK = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

/** Returns a time in the browser's zone, with its date unless that is today's. */
export function formatTime(time: string | number): string {
  const date = new Date(time);
  const day = DAY.format(date);
  return day === DAY.format(Date.now()) ? CLOCK.format(date) : `${day}, ${CLOCK.format(date)}`;
}

const RELATIVE = new Intl.RelativeTimeFormat('en');
const RELATIVE_UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const;

/** Returns "in 2 hours" or "40 seconds ago". */
export function formatFromNow(time: string | number): string {
  const ms = new Date(time).getTime() - Date.now();
  const [unit, size] = RELATIVE_UNITS.find(([, each]) => Math.abs(ms) >= 1.5 * each) ?? ['second', 1_000];
  return RELATIVE.format(Math.round(ms / size), unit);
}
