import { CircletError, type Problem } from '@circlet/client/index.ts';
import { RETRYABLE_STATUS } from '@circlet/client/problems.ts';
import { fileCause } from '@circlet/shared/io/file-errors.ts';
import { codeOf } from '../support/client-results.ts';
import { EXIT, type ExitCode } from './exit-codes.ts';
import { formatDuration } from './duration.ts';
import { plural } from './human.ts';

/** An expected error that ends a command with one line on stderr and an exit code. */
export class Failure extends Error {
  override name = 'Failure';
  readonly exit: ExitCode;

  constructor(message: string, exit: ExitCode, options?: ErrorOptions) {
    super(message, options);
    this.exit = exit;
  }
}

export function usageFailure(message: string): Failure {
  return new Failure(message, EXIT.usage);
}

/**
 * Awaits the work, and turns a client error into a `Failure` that gives the cause, the outcome of a write,
 * and advice.
 */
export async function explaining<T>(action: string, work: Promise<T>, repeatHint = ''): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof CircletError) throw explain(action, error, repeatHint);
    throw error;
  }
}

export function explain(action: string, error: CircletError, repeatHint = ''): Failure {
  const parts = [
    `cannot ${action}: ${reasonOf(error)}.`,
    outcomeOf(error, repeatHint),
    adviceOf(error),
    traceOf(error),
  ];
  return new Failure(parts.filter((part) => part !== '').join(' '), exitOf(error), { cause: error });
}

export function traceOf({ traceId }: CircletError): string {
  return traceId === undefined ? '' : `[trace ${traceId}]`;
}

const CAUSES: Readonly<Record<string, string>> = {
  unreachable: 'no coordinator could be reached',
  lost_answer: 'the response was lost',
  unexpected_answer: 'not a response of the Circlet HTTP API',
};

/** Describes an error without advice. This is also the message of a failed record. */
export function reasonOf(error: CircletError, code = codeOf(error)): string {
  const { status, problem } = error;
  if (problem === undefined)
    return code in CAUSES
      ? `${CAUSES[code]} (${error.summary ?? error.message})`
      : error.message.replace(/\.$/, '');
  const { reason, detail } = problem;
  const head = `${code} (${status}${reason === undefined ? '' : `, ${reason}`})`;
  const description = detail === undefined ? quorumText(problem) : detail.trim().replace(/\.$/, '');
  return description === '' ? head : `${head}: ${description}`;
}

function quorumText({ need, got, from }: Problem): string {
  if (need === undefined || got === undefined) return '';
  return `needed ${plural(need, 'replica')}${from === 'owners' ? ' among the owners' : ''}, got ${got}`;
}

function outcomeOf(error: CircletError, repeatHint: string): string {
  if (error.outcome === 'unknown')
    return `The write may have happened, or appear later.${repeatHint && ` ${repeatHint}`}`;
  const isInDetail = /nothing was (sent|written|changed)/i.test(error.problem?.detail ?? '');
  return error.outcome === 'none' && !isInDetail ? 'Nothing was written.' : '';
}

/** Advice about this command's own options, which is added to any detail from the coordinator. */
const OPTION_ADVICE: Readonly<Record<string, string>> = {
  unreachable: 'Start the cluster, or name it with --overlay, --url or CIRCLET_URL.',
  unauthorized: 'Check the token in --token-file or CIRCLET_TOKEN.',
  unexpected_answer: 'Check that --url names a Circlet coordinator.',
  overloaded: 'With --retry-for 30s this command retries automatically.',
  quorum_unavailable: '"circlet status" shows which nodes are down.',
  incomplete_listing: '"circlet status" shows which nodes are down.',
  timeout: 'A longer --timeout may help.',
};

/** Advice for a problem without a detail. A coordinator's detail usually ends with its own advice. */
const ADVICE: Readonly<Record<string, string>> = {
  invalid_context: 'Use a context that a get of this key printed.',
  value_too_large: 'Store less under one key, or raise the limit of the cluster.',
  too_many_siblings: 'Read the key and write the resolved value with --context.',
  stale_replicas: 'Try again: the replicas that are reachable have not caught up.',
  idempotency_mismatch: 'Use another --idempotency-key for another write.',
  precondition_failed: 'Read the key again to see its current value.',
  internal: 'This is a bug in Circlet; please report it.',
};

function adviceOf(error: CircletError): string {
  const { detail, reason, ttlSeconds } = error.problem ?? {};
  if (ttlSeconds !== undefined) return `The key expires in ${formatDuration(ttlSeconds * 1000)}.`;
  // A missing key is a result, so a 404 that is an error comes from a wrong path or a proxy.
  if (error.status === 404)
    return 'Check that the URL has no /v1 at its end and names the right listener, and that any proxy admits the route.';
  // The detail names the cause, and neither a list of nodes nor a longer timeout helps with it.
  if (reason !== undefined && /^(?:bus_|too_few_members|no_topology|disk_full)/.test(reason)) return '';
  return OPTION_ADVICE[codeOf(error)] ?? (detail === undefined ? ADVICE[error.code] : '') ?? '';
}

export function exitOf(error: CircletError): ExitCode {
  if (error.outcome === 'unknown') return EXIT.unavailable;
  if (error.code === 'unreachable' || error.code === 'no_response') return EXIT.unavailable;
  if (error.problem === undefined) return EXIT.failure;
  if (RETRYABLE_STATUS.has(error.status ?? 0)) return EXIT.unavailable;
  if (error.status === 412 || error.code === 'out_of_range') return EXIT.precondition;
  return error.status === 400 ? EXIT.usage : EXIT.failure;
}

/** Turns a file or pipe error into a `Failure`. */
export function fileFailure(action: string, error: unknown): Failure {
  return new Failure(`cannot ${action}: ${fileCause(error)}.`, EXIT.failure);
}
