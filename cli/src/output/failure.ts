import { CircletError, type Problem } from '@circlet/client/index.ts';
import { causeOf, codeOf } from '../support/client-results.ts';
import { EXIT, type ExitCode } from './exit-codes.ts';
import { plural } from './human.ts';

/** What a command ends with when it cannot do its work: one line, and an exit code. */
export class Failure extends Error {
  override name = 'Failure';
  readonly exit: ExitCode;

  constructor(message: string, exit: ExitCode) {
    super(message);
    this.exit = exit;
  }
}

export function usageFailure(message: string): Failure {
  return new Failure(message, EXIT.usage);
}

/** Runs the work; what the client throws becomes a line that says what happened, what was needed and what to do. */
export async function explaining<T>(doing: string, work: Promise<T>, repeatHint = ''): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof CircletError) throw explain(doing, error, repeatHint);
    throw error;
  }
}

export function explain(doing: string, error: CircletError, repeatHint = ''): Failure {
  const parts = [
    `cannot ${doing}: ${reasonOf(error)}.`,
    outcomeOf(error, repeatHint),
    adviceOf(error),
    traceOf(error),
  ];
  return new Failure(parts.filter((part) => part !== '').join(' '), exitOf(error));
}

export function traceOf({ traceId }: CircletError): string {
  return traceId === undefined ? '' : `[trace ${traceId}]`;
}

const CAUSES: Readonly<Record<string, string>> = {
  unreachable: 'no coordinator could be reached',
  lost_answer: 'the answer was lost',
  unexpected_answer: 'not an answer of the Circlet HTTP API',
};

/** What happened, without advice: also the text of a failed record. */
export function reasonOf(error: CircletError, code = codeOf(error)): string {
  const { status, problem } = error;
  if (problem === undefined)
    return code in CAUSES ? `${CAUSES[code]} (${causeOf(error)})` : error.message.replace(/\.$/, '');
  const { reason, detail } = problem;
  const head = `${code} (${status}${reason === undefined ? '' : `, ${reason}`})`;
  const said = detail === undefined ? needed(problem) : detail.trim().replace(/\.$/, '');
  return said === '' ? head : `${head}: ${said}`;
}

function needed({ need, got, from }: Problem): string {
  if (need === undefined || got === undefined) return '';
  return `needed ${plural(need, 'replica')}${from === 'owners' ? ' among the owners' : ''}, got ${got}`;
}

function outcomeOf(error: CircletError, repeatHint: string): string {
  if (error.outcome === 'unknown')
    return `The write may have happened, or appear later.${repeatHint && ` ${repeatHint}`}`;
  const isSaid = /nothing was (sent|written)/i.test(error.problem?.detail ?? '');
  return error.outcome === 'none' && !isSaid ? 'Nothing was written.' : '';
}

/** What this command can do about it, whatever the coordinator said. */
const OPTIONS: Readonly<Record<string, string>> = {
  unreachable: 'Start the cluster, or name a coordinator with --url or CIRCLET_URL.',
  unexpected_answer: 'Check that --url names a Circlet coordinator.',
  overloaded: 'With --retry-for 30s this command asks again by itself.',
  quorum_unavailable: '"circlet status" shows which nodes are down.',
  timeout: '--timeout allows more.',
};

/** What to do, from a coordinator that left it out; usually its detail ends with that. */
const ADVICE: Readonly<Record<string, string>> = {
  invalid_context: 'Use the context that a get of this very key printed.',
  value_too_large: 'Store less under one key, or raise the limit of the cluster.',
  too_many_siblings: 'Read the key and write the resolved value with --context.',
  stale_replicas: 'Try again: the replicas that are reachable have not caught up.',
  idempotency_mismatch: 'Use another --idempotency-key for another write.',
  precondition_failed: 'Read the key again and decide anew.',
  internal: 'This is a bug of the cluster; report it.',
};

function adviceOf(error: CircletError): string {
  const { detail, reason } = error.problem ?? {};
  if (reason === 'no_route') return 'Check that the URL has no /v1 at its end, and names the right listener.';
  // The detail names the cause, and neither a list of nodes nor a longer timeout helps with it.
  if (reason !== undefined && /^(?:bus_|too_few_members|no_topology|disk_full)/.test(reason)) return '';
  return OPTIONS[codeOf(error)] ?? (detail === undefined ? ADVICE[error.code] : '') ?? '';
}

export const UNAVAILABLE_STATUS = new Set([408, 429, 502, 503, 504]);

export function exitOf(error: CircletError): ExitCode {
  if (error.outcome === 'unknown') return EXIT.unavailable;
  if (error.code === 'unreachable' || error.code === 'no_response') return EXIT.unavailable;
  if (error.problem === undefined) return EXIT.failure;
  if (UNAVAILABLE_STATUS.has(error.status ?? 0)) return EXIT.unavailable;
  if (error.status === 412) return EXIT.precondition;
  return error.status === 400 ? EXIT.usage : EXIT.failure;
}

/** Errors of files and pipes, in the words of `cat` rather than of Node. */
export function fileFailure(doing: string, error: unknown): Failure {
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  const why = FILE_REASONS[code] ?? (error instanceof Error ? error.message : String(error));
  return new Failure(`cannot ${doing}: ${why}.`, EXIT.failure);
}

const FILE_REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'not permitted',
  EISDIR: 'it is a directory',
  ENOTDIR: 'part of the path is not a directory',
  ENOSPC: 'no space left on the device',
  EROFS: 'the file system is read-only',
  EDQUOT: 'the disk quota is used up',
  EFBIG: 'the file is too large',
  ELOOP: 'too many levels of symbolic links',
  EPIPE: 'its reader has closed the pipe',
};
