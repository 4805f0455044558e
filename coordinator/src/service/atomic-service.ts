import { unreachable } from '@circlet/shared/assert.ts';
import { secondsLeft } from '@circlet/shared/causality/expiry.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type {
  AtomicAction,
  AtomicCondition,
  AtomicResponse,
  AtomicValue,
  AtomicWritten,
  RequestIdentity,
} from '../core/atomic/contract.ts';
import { decodeBody } from '../core/request/body.ts';
import type { OperationReport } from '../core/rpc/report.ts';
import { atomicProblemOf } from './atomic-problems.ts';
import { problemWithoutClock } from './clock-unknown.ts';
import type { Expiry, Part } from './part.ts';
import type { Client, CoordinatorPort } from './port.ts';
import { type Problem, reportsOfFailure } from './problems.ts';
import { digest8, type Idempotency } from './write-id.ts';

export interface AtomicTarget {
  /** The key in its stored form (`atomicKey`). */
  readonly key: FullKey;
  readonly client: Client;
  readonly timeoutMs: number;
  /** If set, receives a report of each operation that the request needed (`explain=1`). */
  readonly reports?: OperationReport[] | undefined;
}

/** What the query and headers of any write ask for. */
export interface AtomicWriteHead extends AtomicTarget {
  /** The name of the authenticated client. */
  readonly principal: string;
  readonly condition: AtomicCondition | undefined;
  readonly idempotency: Idempotency | undefined;
  /** An earlier attempt with this Idempotency-Key has an unknown outcome. */
  readonly isRetry: boolean;
  /** `Circlet-Idempotency-TTL`. */
  readonly retryForMs?: number | undefined;
}

export interface AtomicChange {
  readonly kind: 'put' | 'patch' | 'delete' | 'touch';
  /** The value in its stored form, or the encoded patch. Empty for a delete and a touch. */
  readonly content: Uint8Array;
  /** The TTL that the client sent: 0 means no expiry, undefined means the bucket's default. */
  readonly ttlSeconds: number | undefined;
  /** `Circlet-TTL: keep`. `ttlSeconds` then applies only to a key without an expiry. */
  readonly keepsTtl: boolean;
  /** The bucket's rules are not part of the fingerprint, so a retry still matches after they have changed. */
  readonly defaultTtlSeconds: number | undefined;
  readonly valueBytesMax: number;
}

export const DELETION: AtomicChange = {
  kind: 'delete',
  content: new Uint8Array(0),
  ttlSeconds: undefined,
  keepsTtl: false,
  defaultTtlSeconds: undefined,
  valueBytesMax: 0,
};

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
  /** The expiry of a counter that would leave its range. */
  readonly expiry?: Expiry | undefined;
}

export type AtomicGetResult =
  { readonly kind: 'found'; readonly part: AtomicPart } | { readonly kind: 'absent' } | Failed;
export type AtomicWriteResult =
  { readonly kind: 'written'; readonly written: AtomicWritten; readonly expiry: Expiry } | Failed;

export interface AtomicServiceOptions {
  readonly port: Pick<CoordinatorPort, 'atomic' | 'cluster'>;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  /** Logs an error that indicates a bug or corrupt data. */
  readonly alarm: (event: string, error: unknown) => void;
}

/** Runs reads and writes of atomic keys, independently of HTTP. */
export class AtomicService {
  private readonly options: AtomicServiceOptions;

  constructor(options: AtomicServiceOptions) {
    this.options = options;
  }

  async get(target: AtomicTarget): Promise<AtomicGetResult> {
    const atMs = this.nowMs;
    if (atMs === undefined) return this.withoutClock('get');
    const { result, reports } = await this.submit(target, GET, atMs);
    if (result.kind === 'absent') return result;
    if (result.kind === 'failed') return failed(result, reports, GET);
    if (result.kind === 'written') throw new Error('a get of an atomic key was answered as a write');
    return this.resultOfValue(result, atMs);
  }

  /** Converts a value that was read at `atMs` into what a client sees. */
  resultOfValue(value: AtomicValue, atMs: number): Exclude<AtomicGetResult, { readonly kind: 'absent' }> {
    try {
      return { kind: 'found', part: partOf(value, atMs) };
    } catch (error) {
      this.options.alarm('value_unreadable', error);
      return { kind: 'failed', problem: atomicProblemOf({ code: 'internal', outcome: undefined }, GET) };
    }
  }

  async write(head: AtomicWriteHead, change: AtomicChange): Promise<AtomicWriteResult> {
    const atMs = this.nowMs;
    if (atMs === undefined) return this.withoutClock('write');
    const action = actionOf(head.condition, identityOf(head, change), change);
    const { result, reports } = await this.submit(head, action, atMs);
    if (result.kind === 'written')
      return { kind: 'written', written: result, expiry: expiryAt(result.expiresAtMs, atMs) };
    if (result.kind !== 'failed') throw new Error('a write of an atomic key was answered as a get');
    const { failure } = result;
    const expiry = failure.code === 'out_of_range' ? expiryAt(failure.expiresAtMs, atMs) : undefined;
    return { ...failed(result, reports, action), expiry };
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
    { key, client, timeoutMs, reports }: AtomicTarget,
    action: AtomicAction,
    atMs: number,
  ): Promise<AtomicResponse> {
    try {
      const isExplained = reports !== undefined;
      const response = await this.options.port.atomic({ key, action, atMs, timeoutMs, isExplained }, client);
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

export function actionOf(
  condition: AtomicCondition | undefined,
  identity: RequestIdentity | undefined,
  change: AtomicChange,
): AtomicAction {
  const { kind, content, keepsTtl, valueBytesMax } = change;
  const seconds = change.ttlSeconds ?? change.defaultTtlSeconds;
  const ttlSeconds = seconds === 0 ? undefined : seconds;
  // Only a TTL that the client has named goes to a value without an expiry. The bucket's is for new keys.
  const ttlIf = keepsTtl && (change.ttlSeconds ?? 0) > 0 ? 'no_expiry' : undefined;
  switch (kind) {
    case 'put':
      return {
        kind,
        condition,
        identity,
        body: content,
        ttlSeconds,
        ttlIf: keepsTtl ? (ttlIf ?? 'no_value') : undefined,
      };
    case 'patch':
      return { kind, condition, identity, patch: content, ttlSeconds, ttlIf, valueBytesMax };
    case 'touch':
      return { kind, condition, identity, ttlSeconds };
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
  { principal, key, condition, idempotency, isRetry, retryForMs }: AtomicWriteHead,
  change: AtomicChange,
): RequestIdentity | undefined {
  if (idempotency === undefined) return undefined;
  const { sequence } = idempotency;
  return {
    writer: digest8(principal, key, sequence === undefined ? change.kind : '', idempotency.key),
    sequence,
    fingerprint: fingerprintOf(condition, change),
    isRetry,
    retryForMs,
  };
}

export function fingerprintOf(
  condition: AtomicCondition | undefined,
  { kind, content, ttlSeconds, keepsTtl }: AtomicChange,
): string {
  const etags = condition?.kind === 'matches' ? condition.etags : [];
  const expected = condition?.kind === 'revision' ? condition.revision : etags.join(',');
  const ttl = `${keepsTtl ? 'keep' : ''}${ttlSeconds ?? ''}`;
  return digest8(content, `${kind} ${ttl} ${condition?.kind ?? ''} ${expected}`);
}

function partOf({ body, etag, revision, writtenAtMs, expiresAtMs }: AtomicValue, atMs: number): AtomicPart {
  const { contentType, meta, value } = decodeBody(body);
  const { ttlSeconds } = expiryAt(expiresAtMs, atMs);
  return {
    etag,
    revision: `${revision}`,
    deleted: false,
    writtenAtMs,
    ttlSeconds,
    expiresAtMs,
    contentType,
    meta,
    value,
  };
}

function expiryAt(expiresAtMs: number | undefined, atMs: number): Expiry {
  const seconds = secondsLeft(expiresAtMs, atMs);
  // A live value never reports 0, which a client would send back as "no expiry".
  return { ttlSeconds: seconds === undefined ? undefined : Math.max(1, seconds), expiresAtMs };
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
