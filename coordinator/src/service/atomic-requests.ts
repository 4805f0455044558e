import { unreachable } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type { AtomicAction, AtomicResponse, AtomicValue, RequestIdentity } from '../core/atomic/contract.ts';
import type { Condition } from '../core/client.ts';
import { decodeBody } from '../core/request/body.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import { atomicProblemOf } from './atomic-problems.ts';
import { problemWithoutClock } from './clock-unknown.ts';
import type { Part } from './part.ts';
import type { CoordinatorPort } from './port.ts';
import { type Problem, reportsOfFailure } from './problems.ts';
import { digest8, type Idempotency } from './write-id.ts';

export interface AtomicTarget {
  /** The key in its stored form (`atomicKey`). */
  readonly key: FullKey;
  readonly timeoutMs: number;
  /** If set, receives a report of each operation that the request needed (`explain=1`). */
  readonly reports?: OperationReport[] | undefined;
}

/** What the query and headers of any write ask for. */
export interface AtomicWriteHead extends AtomicTarget {
  /** The name of the authenticated client. */
  readonly principal: string;
  readonly condition: Condition | undefined;
  readonly idempotency: Idempotency | undefined;
  /** An earlier attempt with this Idempotency-Key has an unknown outcome. */
  readonly isRetry: boolean;
}

export interface AtomicChange {
  readonly kind: 'put' | 'patch' | 'delete';
  /** The value in its stored form, or the encoded patch. Empty for a delete. */
  readonly content: Uint8Array;
  /** The TTL that the client sent: 0 means no expiry, undefined means the bucket's default. */
  readonly ttlSeconds: number | undefined;
  /** The bucket's rules are not part of the fingerprint, so a retry still matches after they have changed. */
  readonly defaultTtlSeconds: number | undefined;
  readonly valueBytesMax: number;
}

/** The value of an atomic key, as a client sees it. */
export interface AtomicPart extends Part {
  /** In decimal. */
  readonly revision: string;
}

interface Failed {
  readonly kind: 'failed';
  readonly problem: Problem;
  /** The refusal has a receipt, so every other attempt at the write gets it too. */
  readonly isFinal?: boolean;
}

export type AtomicGetResult =
  | { readonly kind: 'found'; readonly part: AtomicPart }
  | { readonly kind: 'absent' }
  | Failed;
export type AtomicWriteResult = Extract<AtomicResponse['result'], { readonly kind: 'written' }> | Failed;

export interface AtomicRequestsOptions {
  readonly port: Pick<CoordinatorPort, 'atomic' | 'cluster'>;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  /** Logs an error that indicates a bug or corrupt data. */
  readonly alarm: (event: string, error: unknown) => void;
}

/** Runs reads and writes of atomic keys, independently of HTTP. */
export class AtomicRequests {
  private readonly options: AtomicRequestsOptions;

  constructor(options: AtomicRequestsOptions) {
    this.options = options;
  }

  async get(target: AtomicTarget): Promise<AtomicGetResult> {
    const atMs = this.nowMs;
    if (atMs === undefined) return this.withoutClock('get');
    const { result, reports } = await this.submit(target, GET, atMs);
    if (result.kind === 'absent') return result;
    if (result.kind === 'failed') return failed(result, reports, GET);
    if (result.kind === 'written') throw new Error('a get of an atomic key was answered as a write');
    try {
      return { kind: 'found', part: partOf(result, atMs) };
    } catch (error) {
      this.options.alarm('value_unreadable', error);
      return { kind: 'failed', problem: atomicProblemOf({ code: 'internal', outcome: undefined }, GET) };
    }
  }

  async write(head: AtomicWriteHead, change: AtomicChange): Promise<AtomicWriteResult> {
    const atMs = this.nowMs;
    if (atMs === undefined) return this.withoutClock('write');
    const action = actionOf(head, change);
    const { result, reports } = await this.submit(head, action, atMs);
    if (result.kind === 'written') return result;
    if (result.kind === 'failed') return failed(result, reports, action);
    throw new Error('a write of an atomic key was answered as a get');
  }

  private get nowMs(): number | undefined {
    const ms = this.options.nowMs();
    return ms === undefined ? undefined : Math.max(0, Math.floor(ms));
  }

  private withoutClock(request: 'get' | 'write'): Failed {
    const { cluster } = this.options.port;
    return {
      kind: 'failed',
      problem: problemWithoutClock(cluster, request, majorityOf(cluster.replicas), 'owners'),
    };
  }

  /** A rejection is a bug in the pod, and a write may already have been sent by then. */
  private async submit(
    { key, timeoutMs, reports }: AtomicTarget,
    action: AtomicAction,
    atMs: number,
  ): Promise<AtomicResponse> {
    try {
      const isExplained = reports !== undefined;
      const response = await this.options.port.atomic({ key, action, atMs, timeoutMs, isExplained });
      reports?.push(...(response.reports ?? []));
      return response;
    } catch (error) {
      this.options.alarm('submit_failed', error);
      const outcome = action.kind === 'get' ? undefined : 'unknown';
      return { kind: 'atomic', result: { kind: 'failed', failure: { code: 'internal', outcome } } };
    }
  }
}

const GET: AtomicAction = { kind: 'get' };

function actionOf(head: AtomicWriteHead, change: AtomicChange): AtomicAction {
  const { condition } = head;
  const { kind, content, valueBytesMax } = change;
  const identity = identityOf(head, change);
  const seconds = change.ttlSeconds ?? change.defaultTtlSeconds;
  const ttlSeconds = seconds === 0 ? undefined : seconds;
  switch (kind) {
    case 'put':
      return { kind, condition, identity, body: content, ttlSeconds };
    case 'patch':
      return { kind, condition, identity, patch: content, ttlSeconds, valueBytesMax };
    case 'delete':
      return { kind, condition, identity };
    default:
      return unreachable(kind);
  }
}

/**
 * As for other keys, an Idempotency-Key is scoped to the principal, the key and the method, and the methods
 * of a sequenced writer share one sequence. Receipts store both hashes, so their inputs must never change.
 */
function identityOf(
  { principal, key, condition, idempotency, isRetry }: AtomicWriteHead,
  { kind, content, ttlSeconds }: AtomicChange,
): RequestIdentity | undefined {
  if (idempotency === undefined) return undefined;
  const { sequence } = idempotency;
  const etags = condition?.kind === 'matches' ? condition.etags : [];
  return {
    writer: digest8(principal, key, sequence === undefined ? kind : '', idempotency.key),
    sequence,
    fingerprint: digest8(content, `${kind} ${ttlSeconds ?? ''} ${condition?.kind ?? ''} ${etags.join(',')}`),
    isRetry,
  };
}

function partOf({ body, etag, revision, writtenAtMs, expiresAtMs }: AtomicValue, atMs: number): AtomicPart {
  const { contentType, meta, value } = decodeBody(body);
  // A live value never reports 0, which a client would send back as "no expiry".
  const ttlSeconds =
    expiresAtMs === undefined ? undefined : Math.max(1, Math.ceil((expiresAtMs - atMs) / 1000));
  return { etag, revision: `${revision}`, deleted: false, writtenAtMs, ttlSeconds, contentType, meta, value };
}

function failed(
  { failure, isFinal }: Extract<AtomicResponse['result'], { readonly kind: 'failed' }>,
  reports: AtomicResponse['reports'],
  action: AtomicAction,
): Failed {
  return {
    kind: 'failed',
    problem: { ...atomicProblemOf(failure, action), ...reportsOfFailure(failure.code, reports) },
    isFinal: isFinal === true,
  };
}
