/**
 * Converts a write's timestamp. One outside the range of `Date`, from a badly wrong clock, becomes the Unix
 * epoch.
 */
function dateOf(writtenAtMs: number): Date {
  const date = new Date(writtenAtMs);
  return Number.isNaN(date.getTime()) ? new Date(0) : date;
}

/** Formats a write's timestamp as `toUTCString` does, at a fraction of its cost. */
export function httpDate(writtenAtMs: number): string {
  const date = dateOf(writtenAtMs);
  const year = date.getUTCFullYear();
  if (!hasFourDigits(year)) return date.toUTCString();
  const day = `${DAYS[date.getUTCDay()]}, ${TWO_DIGITS[date.getUTCDate()]} ${MONTHS[date.getUTCMonth()]} ${year}`;
  return `${day} ${timeOf(date)} GMT`;
}

/** Formats a write's timestamp as `toISOString` does, at a fraction of its cost. */
export function isoDate(writtenAtMs: number): string {
  const date = dateOf(writtenAtMs);
  const year = date.getUTCFullYear();
  if (!hasFourDigits(year)) return date.toISOString();
  const day = `${year}-${TWO_DIGITS[date.getUTCMonth() + 1]}-${TWO_DIGITS[date.getUTCDate()]}T`;
  const fraction = `.${`${date.getUTCMilliseconds()}`.padStart(3, '0')}Z`;
  // `join` gives a flat string. A rope would take a batch's whole `JSON.stringify` off its fast path.
  return [day, timeOf(date), fraction].join('');
}

function timeOf(date: Date): string {
  return `${TWO_DIGITS[date.getUTCHours()]}:${TWO_DIGITS[date.getUTCMinutes()]}:${TWO_DIGITS[date.getUTCSeconds()]}`;
}

function hasFourDigits(year: number): boolean {
  return year >= 1000 && year <= 9999;
}

const DAYS = 'Sun Mon Tue Wed Thu Fri Sat'.split(' ');
const MONTHS = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ');
const TWO_DIGITS = Array.from({ length: 60 }, (_, n) => `${n}`.padStart(2, '0'));

/**
 * Returns an ISO 8601 time, or null for 0 (never) and for a value beyond the range of `Date`, which only a
 * bad frame can carry.
 */
export function isoTimeOf(ms = 0): string | null {
  return ms === 0 || ms > 8.64e15 ? null : new Date(ms).toISOString();
}
