import { type DestinationStream, type Logger, pino } from 'pino';
import { serving } from './traces/tracing.ts';

/**
 * Structured logs: one JSON line for each notable thing. Never keys, values or tokens: the fields are those of a
 * notice, which the machines make from names, reasons and counts only.
 */
export type { Logger };

export interface LogOptions {
  readonly role: string;
  /** Left out where one process runs several pods: each has a child that names it. */
  readonly name?: string;
  readonly level: string;
  /** Default: JSON lines on stdout. */
  readonly destination?: DestinationStream | undefined;
}

export function createLogger({ role, name, level, destination }: LogOptions): Logger {
  const options = {
    level,
    base: name === undefined ? { role } : { role, node: name },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
    mixin: traceOf,
  };
  return pino(options, destination);
}

/** Lines for a person at a terminal instead of JSON. Pods never load the formatter. */
export async function terminalDestination(): Promise<DestinationStream> {
  const { default: pretty } = await import('pino-pretty');
  return pretty({ ignore: 'role,node', messageFormat: '{node} {msg}', singleLine: true, sync: true });
}

/** Of the request that a line is about, where it is traced. */
function traceOf(): Record<string, string> {
  const span = serving.getStore();
  return span === undefined ? {} : { traceId: span.traceId, spanId: span.spanId };
}

/** What our levels are called in the log. */
export const LEVELS = { debug: 'debug', info: 'info', warn: 'warn', alarm: 'error' } as const;

export interface Noticed {
  readonly level: keyof typeof LEVELS;
  readonly event: string;
  readonly fields?: Readonly<Record<string, string | number | boolean>>;
}

export function logNotice(logger: Logger, { level, event, fields }: Noticed): void {
  logger[LEVELS[level]](fields ?? {}, event);
}
