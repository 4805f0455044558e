import { FINAL_HEADER, REPLAYED_HEADER } from '@circlet/shared/api/codes.ts';
import type { TransactionResult } from '@circlet/shared/api/transactions.ts';
import { TRANSACTION_VALUE_BYTES_MAX } from '@circlet/shared/transaction/limits.ts';
import type { Admission } from '../../core/admission/admission.ts';
import { CapacityShare } from '../../core/admission/capacity.ts';
import { decodeBody } from '../../core/request/body.ts';
import type { TransactionCommitted } from '../../core/transactions/contract.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { HttpLimits } from '../../service/limits.ts';
import { NO_ROOM_FOR_RESPONSE, Refused, reportsOfFailure } from '../../service/problems.ts';
import type {
  FailedTransaction,
  RequestedOperation,
  Reported,
  Timing,
  TransactionHead,
  TransactionService,
} from '../../service/transactions/service.ts';
import { checkedIdempotency } from '../../service/write-id.ts';
import type { Demand } from '../../telemetry/recent-load.ts';
import { atomicJson } from '../atomic/atomic-key-space.ts';
import { afterWait, isRetryOf, retryForMsOf } from '../atomic/atomic.ts';
import { TWO_VISITS, weightOfBytes } from '../../core/admission/costs.ts';
import { EXPLAIN_HEADER } from '../kv/explained.ts';
import { EncodedItem, listReply } from '../kv/json-list.ts';
import { ttlWarning, withWarning } from '../kv/warnings.ts';
import { checkBodyEncoding } from '../parse/preconditions.ts';
import { atomicParams } from '../parse/quorum-params.ts';
import type { HandlerResult } from '../problem-response.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';
import { eachOperation, keysOf, type Named, operationsOf, type ParsedOperation, tooLarge } from './body.ts';
import { stepsToShow, transactionExplanationOf } from './explanation.ts';

export interface TransactionHandlerOptions {
  readonly service: TransactionService;
  readonly buckets: Buckets;
  readonly limits: HttpLimits;
  readonly admission: Admission;
}

/** Handles `/v1/transaction` and `/v1/snapshot`. Both test the rights on all keys before they look anything up. */
export class TransactionHandler {
  private readonly options: TransactionHandlerOptions;

  constructor(options: TransactionHandlerOptions) {
    this.options = options;
  }

  async commit(request: HttpRequest): Promise<HandlerResult> {
    const { buckets, service } = this.options;
    let head = parseHead(request);
    const parsed = await operationsOf(request);
    request.operations = parsed.map(({ bucket, change }) => ({
      op: change?.kind ?? 'check',
      bucket,
      problem: undefined,
    }));
    request.demands = parsed.map((operation) => demandOf(operation, operation.change?.content));
    eachOperation(parsed, (operation) => authorize(request, operation, head));
    const ruled: (readonly [ParsedOperation, BucketRules | undefined])[] = [];
    for (const operation of parsed) {
      const { name, change } = operation;
      const hasValue = change !== undefined && change.kind !== 'delete';
      const rules = hasValue
        ? (buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name, 'write', head.timeoutMs)))
        : undefined;
      if (rules !== undefined) head = afterWait(head, rules);
      ruled.push([operation, rules]);
    }
    const reported = await service.commit(
      head,
      eachOperation(ruled, ([operation, rules]) => this.withRules(operation, rules)),
    );
    const { result } = reported;
    if (result.kind === 'failed')
      return explained(request, head, reported, refusal(request, parsed, reported, result));
    const warning = ruled
      .map(([{ change }, rules]) => rules && ttlWarning(rules, change?.ttlSeconds))
      .find(Boolean);
    return explained(request, head, reported, withWarning(warning, committedReply(result)));
  }

  async snapshot(request: HttpRequest): Promise<HandlerResult> {
    const timing = parseTiming(request);
    const named = await keysOf(request);
    request.operations = named.map(({ bucket }) => ({ op: 'get', bucket, problem: undefined }));
    request.demands = named.map((each) => demandOf(each, undefined));
    eachOperation(named, (each) => authorize(request, each, timing));
    const reported = await this.options.service.snapshot(
      timing,
      named.map(({ key }) => key),
    );
    const { result } = reported;
    if (result.kind === 'failed')
      return explained(request, timing, reported, refusal(request, named, reported, result));
    request.demands = named.map((each, at) => demandOf(each, result.parts[at]?.value));
    const { admission } = this.options;
    const bytes = result.parts.reduce((sum, part) => sum + (part?.value.length ?? 0), 0);
    if (!admission.hasRoomForValues(new CapacityShare(admission.responses, request.tenant), bytes))
      throw new Refused(NO_ROOM_FOR_RESPONSE);
    const items = result.parts.map((part) => (part ? new EncodedItem(atomicJson(part)) : { status: 404 }));
    return explained(request, timing, reported, listReply('results', items));
  }

  private withRules(operation: RequestedOperation, rules: BucketRules | undefined): RequestedOperation {
    const { change } = operation;
    if (change === undefined || rules === undefined) return operation;
    const valueBytesMax = Math.min(
      TRANSACTION_VALUE_BYTES_MAX,
      this.options.limits.valueBytes,
      rules.valueBytesMax,
    );
    if (change.kind === 'put' && decodeBody(change.content).value.length > valueBytesMax) {
      const whose =
        valueBytesMax === TRANSACTION_VALUE_BYTES_MAX ? 'in a transaction' : 'of the bucket or cluster';
      throw tooLarge(`The value is larger than ${valueBytesMax} bytes, the limit ${whose}.`);
    }
    return { ...operation, change: { ...change, valueBytesMax, defaultTtlSeconds: rules.ttlSeconds } };
  }
}

function parseTiming(request: HttpRequest): Timing {
  const { timeoutMs, isExplained } = atomicParams(request.query, request.method);
  checkBodyEncoding(request);
  return { client: request, timeoutMs, isExplained };
}

function parseHead(request: HttpRequest): TransactionHead {
  const idempotency = checkedIdempotency(
    request.header('idempotency-key'),
    request.header('circlet-sequence'),
  );
  return {
    ...parseTiming(request),
    principal: request.principal.name,
    idempotency,
    isRetry: isRetryOf(request, idempotency !== undefined),
    retryForMs: retryForMsOf(request, idempotency !== undefined),
  };
}

function demandOf({ bucket, name }: Named, value: Uint8Array | undefined): Demand {
  return {
    bucket,
    key: { kind: 'atomic_key', name },
    weight: TWO_VISITS + weightOfBytes(value?.length ?? 0),
  };
}

/** An operation needs the rights that it would need alone. */
function authorize(
  { principal }: HttpRequest,
  { bucket, change, condition }: Named & Partial<RequestedOperation>,
  { isExplained }: Timing,
): void {
  if (change !== undefined) principal.authorize('write', bucket);
  if (change === undefined || change.kind === 'patch' || condition !== undefined)
    principal.authorize('read', bucket);
  if (isExplained) principal.authorize('admin', bucket);
}

function committedReply({ etag, revision, counters, isReplay }: TransactionCommitted): Reply {
  const results = counters.map((counter) => ({ counter }));
  const reply = uncachedReply(200, {
    etag,
    revision: revision?.toString(),
    results,
  } satisfies TransactionResult);
  return isReplay ? { ...reply, headers: { ...reply.headers, [REPLAYED_HEADER]: 'true' } } : reply;
}

function refusal(
  { principal }: HttpRequest,
  named: readonly Named[],
  { reports }: Reported<unknown>,
  { problem, isFinal }: FailedTransaction,
): HandlerResult {
  const isAdmin = named.every(({ bucket }) => principal.may('admin', bucket));
  const shown = isAdmin ? reports && stepsToShow(reports, problem.operation) : undefined;
  return {
    problem: { ...problem, ...reportsOfFailure(problem.code, shown) },
    headers: isFinal ? { [FINAL_HEADER]: 'true' } : {},
  };
}

function explained(
  { traceId }: HttpRequest,
  { isExplained }: Timing,
  { reports = [], attempts }: Reported<unknown>,
  response: HandlerResult,
): HandlerResult {
  if (!isExplained) return response;
  const failed = 'problem' in response ? response.problem.operation : undefined;
  const text = JSON.stringify(transactionExplanationOf(traceId, reports, attempts, failed));
  return { ...response, headers: { ...response.headers, [EXPLAIN_HEADER]: text } };
}
