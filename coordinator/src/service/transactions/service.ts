import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import { SNAPSHOT_BYTES_MAX } from '@circlet/shared/transaction/limits.ts';
import type { AtomicCondition, RequestIdentity } from '../../core/atomic/contract.ts';
import {
  type Check,
  primaryOf,
  type TransactionCommitted,
  type TransactionFailed,
  type TransactionOperation,
  type TransactionResponse,
} from '../../core/transactions/contract.ts';
import {
  actionOf,
  type AtomicChange,
  type AtomicPart,
  type AtomicService,
  type AtomicWriteHead,
  DELETION,
  fingerprintOf,
} from '../atomic-service.ts';
import { problemWithoutClock } from '../clock-unknown.ts';
import type { Client, CoordinatorPort } from '../port.ts';
import { type Problem, Refused } from '../problems.ts';
import { digest8 } from '../write-id.ts';
import { atOperation, SNAPSHOT_TOO_LARGE, snapshotProblemOf, transactionProblemOf } from './problems.ts';

export interface RequestedOperation {
  /** In its stored form. */
  readonly key: FullKey;
  readonly condition: AtomicCondition | undefined;
  /** Undefined for a check. */
  readonly change: AtomicChange | undefined;
  readonly lockToken?: Check['lockToken'];
}

export interface Timing {
  readonly client: Client;
  readonly timeoutMs: number;
  readonly isExplained: boolean;
}

export type TransactionHead = Timing &
  Pick<AtomicWriteHead, 'principal' | 'idempotency' | 'isRetry' | 'retryForMs'>;

export interface FailedTransaction {
  readonly kind: 'failed';
  readonly problem: Problem;
  readonly isFinal?: true | undefined;
}

/** A result, and how it came about. */
export interface Reported<Result> extends Pick<TransactionResponse, 'reports' | 'attempts'> {
  readonly result: Result | FailedTransaction;
}

interface Read {
  readonly kind: 'read';
  readonly parts: readonly (AtomicPart | undefined)[];
}

export interface TransactionServiceOptions {
  readonly port: Pick<CoordinatorPort, 'transaction' | 'snapshot' | 'cluster'>;
  readonly atomic: AtomicService;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
}

const REFUSALS_OF_PATCHES = new Set(['out_of_range', 'wrong_type', 'value_too_large']);

/** Runs transactions and snapshots, independently of HTTP. */
export class TransactionService {
  private readonly options: TransactionServiceOptions;

  constructor(options: TransactionServiceOptions) {
    this.options = options;
  }

  async commit(
    head: TransactionHead,
    given: readonly RequestedOperation[],
  ): Promise<Reported<TransactionCommitted>> {
    const { timeoutMs, isExplained } = head;
    const operations = given.map(coreOperationOf);
    const identity = identityOf(head, given);
    const atMs = this.nowMs('write');
    const response = await this.options.port.transaction(
      {
        operations,
        identity,
        atMs,
        timeoutMs,
        isExplained,
      },
      head.client,
    );
    const { result } = response;
    if (result.kind === 'committed') return { ...response, result };
    const leftMs = timeoutMs - (this.nowMs('write') - atMs);
    const outranking = await this.failedCreate(result, operations, head.client, leftMs);
    if (outranking !== undefined && 'detail' in outranking)
      return { ...response, result: { kind: 'failed', problem: outranking } };
    const problem = transactionProblemOf(outranking ?? result, operations, identity);
    return { ...response, result: { kind: 'failed', problem, isFinal: result.isFinal } };
  }

  /**
   * An attempt ends at the first refusal that it meets. Suppose that a transaction counts an event against a quota and
   * creates the event, and that the event comes again when the quota is used up. The caller must learn that it is a
   * repeat. So after a patch is refused, this reads the keys that the transaction creates, and blames the first that has a
   * value. If it cannot tell, it returns the problem of the read.
   */
  private async failedCreate(
    { failure, operation }: TransactionFailed,
    operations: readonly TransactionOperation[],
    client: Client,
    leftMs: number,
  ): Promise<TransactionFailed | Problem | undefined> {
    if (!REFUSALS_OF_PATCHES.has(failure.code) || operations[operation ?? -1]?.action.kind !== 'patch')
      return undefined;
    const timeoutMs = Math.max(TIMEOUT_MS_MIN, leftMs);
    // The primary is tested before all others, so its condition has held.
    const primary = primaryOf(operations);
    const reads = operations.map(async ({ key, action }, index) =>
      index !== primary && action.kind === 'put' && action.condition?.kind === 'absent'
        ? await this.options.atomic.get({ key, client, timeoutMs })
        : undefined,
    );
    for (const [index, read] of (await Promise.all(reads)).entries()) {
      if (read?.kind === 'failed') return atOperation(index, { ...read.problem, outcome: 'none' });
      if (read?.kind === 'found')
        return {
          kind: 'failed',
          failure: { code: 'precondition_failed', etag: read.part.etag },
          operation: index,
        };
    }
    return undefined;
  }

  /** A key may be named more than once. */
  async snapshot(
    { client, timeoutMs, isExplained }: Timing,
    named: readonly FullKey[],
  ): Promise<Reported<Read>> {
    const { port, atomic } = this.options;
    const ids = named.map((key) => latin1(key));
    const distinct = [...new Set(ids)];
    const keys = named.filter((key, index) => ids.indexOf(latin1(key)) === index);
    const atMs = this.nowMs('get');
    const response = await port.snapshot({ keys, atMs, timeoutMs, isExplained }, client);
    const { result } = response;
    if (result.kind === 'failed') {
      const blamed = distinct[result.operation ?? -1];
      const position = blamed === undefined ? undefined : ids.indexOf(blamed);
      return {
        ...response,
        result: { kind: 'failed', problem: snapshotProblemOf(result.failure, position) },
      };
    }
    const parts = ids.map((id) => {
      const value = result.values[distinct.indexOf(id)];
      const found = value && atomic.resultOfValue(value, atMs);
      if (found?.kind === 'failed') throw new Refused(found.problem);
      return found?.part;
    });
    // The core has counted each key once.
    if (parts.reduce((sum, part) => sum + (part?.value.length ?? 0), 0) > SNAPSHOT_BYTES_MAX)
      throw new Refused(SNAPSHOT_TOO_LARGE);
    return { ...response, result: { kind: 'read', parts } };
  }

  private nowMs(request: 'get' | 'write'): number {
    const ms = this.options.nowMs();
    if (ms !== undefined) return Math.max(0, Math.floor(ms));
    const { cluster } = this.options.port;
    throw new Refused(problemWithoutClock(cluster, request, majorityOf(cluster.replicas), 'owners'));
  }
}

function coreOperationOf({ key, condition, change, lockToken }: RequestedOperation): TransactionOperation {
  if (change === undefined) return { key, action: { kind: 'check', condition, lockToken } };
  const action = actionOf(condition, undefined, change);
  if (action.kind === 'get' || action.kind === 'touch') throw new Error(`a transaction has a ${action.kind}`);
  return { key, action };
}

/**
 * A transaction counts as a write of its primary, so a numbered writer has one receipt there for both. The fingerprint
 * covers every operation. Receipts store both hashes, so their inputs must never change.
 */
function identityOf(
  { principal, idempotency, isRetry, retryForMs }: TransactionHead,
  operations: readonly RequestedOperation[],
): RequestIdentity | undefined {
  const primary = operations.find(({ change }) => change !== undefined);
  if (idempotency === undefined || primary === undefined) return undefined;
  const { sequence } = idempotency;
  const inputs = operations.flatMap(({ key, condition, change, lockToken }) => [
    key,
    change === undefined ? `check ${lockToken ?? ''}` : '',
    fingerprintOf(condition, change ?? DELETION),
  ]);
  return {
    writer: digest8(principal, primary.key, sequence === undefined ? 'transaction' : '', idempotency.key),
    sequence,
    fingerprint: digest8(...inputs),
    isRetry,
    retryForMs,
  };
}
