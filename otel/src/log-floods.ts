import type { LogEntry } from './log.ts';

/**
 * Rate-limits the log when many requests fail for one reason, such as an outage or a revoked token. After a
 * burst, it keeps one line per second for each event and code, and adds the number of omitted lines as
 * `suppressed`. The other lines are demoted to debug level. Metrics still include every event, because they
 * are counted first.
 */
export class LogFloods {
  private readonly monotonicMs: () => number;
  private readonly floods = new Map<string, { lines: number; atMs: number; suppressed: number }>();

  constructor(monotonicMs: () => number) {
    this.monotonicMs = monotonicMs;
  }

  throttle(entry: LogEntry): LogEntry {
    const kind = kindOf(entry);
    if (kind === undefined) return entry;
    const atMs = this.monotonicMs();
    const flood = this.floods.getOrInsertComputed(kind, () => ({ lines: BURST_LINES, atMs, suppressed: 0 }));
    flood.lines = Math.min(BURST_LINES, flood.lines + (atMs - flood.atMs) / 1_000);
    flood.atMs = atMs;
    if (flood.lines < 1) {
      flood.suppressed++;
      return { ...entry, level: 'debug' };
    }
    const { suppressed } = flood;
    flood.lines--;
    flood.suppressed = 0;
    return suppressed === 0 ? entry : { ...entry, fields: { ...entry.fields, suppressed } };
  }
}

const BURST_LINES = 20;

/** Returns the key by which a line is rate-limited, or undefined if the line is always kept. */
function kindOf({ level, event, fields }: LogEntry): string | undefined {
  if (level === 'debug' || level === 'alarm') return undefined;
  if (event === 'http_connection_dropped' || event === 'http_malformed') return event;
  if (event === 'http_batch_problems') return `${event} ${level}`;
  return event === 'http_problem' ? `${fields?.['code']}` : undefined;
}
