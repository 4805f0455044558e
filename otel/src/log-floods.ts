import type { Noticed } from './log.ts';

/**
 * Keeps an overload or an outage, in which every request fails for the same reason, from filling the log. Beyond a burst, one line
 * a second is kept for each event and code, with the number of lines left out before it as `suppressed`. The others become debug
 * lines. Metrics count all of them, because they are counted before this.
 */
export class LogFloods {
  private readonly monotonicMs: () => number;
  private readonly floods = new Map<string, { lines: number; atMs: number; suppressed: number }>();

  constructor(monotonicMs: () => number) {
    this.monotonicMs = monotonicMs;
  }

  thinned(noticed: Noticed): Noticed {
    const kind = kindOf(noticed);
    if (kind === undefined) return noticed;
    const atMs = this.monotonicMs();
    const flood = this.floods.get(kind) ?? { lines: BURST_LINES, atMs, suppressed: 0 };
    this.floods.set(kind, flood);
    flood.lines = Math.min(BURST_LINES, flood.lines + (atMs - flood.atMs) / 1_000);
    flood.atMs = atMs;
    if (flood.lines < 1) {
      flood.suppressed++;
      return { ...noticed, level: 'debug' };
    }
    const { suppressed } = flood;
    flood.lines--;
    flood.suppressed = 0;
    return suppressed === 0 ? noticed : { ...noticed, fields: { ...noticed.fields, suppressed } };
  }
}

const BURST_LINES = 20;

/** Undefined for a line that is always kept. */
function kindOf({ level, event, fields }: Noticed): string | undefined {
  if (level === 'debug' || level === 'alarm') return undefined;
  if (event === 'http_connection_dropped') return event;
  if (event === 'http_batch_problems') return `${event} ${level}`;
  const status = Number(fields?.['status']);
  return event === 'http_problem' && (status === 429 || status >= 500) ? `${fields?.['code']}` : undefined;
}
