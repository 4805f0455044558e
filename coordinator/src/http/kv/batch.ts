import { LAST_WRITE_WINS } from '@circlet/shared/api/codes.ts';
import {
  envelopeSchema,
  type BatchOperation,
  operationSchema,
  type BatchResult,
} from '@circlet/shared/api/objects.ts';
import type { ProblemBody } from '@circlet/shared/api/problems.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Principal, Right } from '../../auth/principal.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { WallClock } from '../../service/buckets/wall-clock.ts';
import type { Quorum } from '../../core/client.ts';
import { withTimeout } from '../../core/request/quorum.ts';
import { encodeBodyHead } from '../../core/request/body.ts';
import type { Admission } from '../../core/admission/admission.ts';
import { CapacityShare } from '../../core/admission/capacity.ts';
import type { Client } from '../../service/port.ts';
import type { HttpRequest } from '../request.ts';
import { NO_ATOMIC_VALUE } from '../../service/atomic-problems.ts';
import type { AtomicService } from '../../service/atomic-service.ts';
import { atomicJson } from '../atomic/atomic-key-space.ts';
import { checkKindOfKey, conditionOf, reasonOfMalformed, writeAtomic } from '../atomic/batch-operation.ts';
import { weightOfBytes } from '../../core/admission/costs.ts';
import { demandOfOperation } from '../demands.ts';
import { isJsonObject, jsonBody } from '../parse/json-body.ts';
import { EncodedItem, listReply } from './json-list.ts';
import { atomicKeyOf, bucketOf, keyOfText } from '../parse/key-path.ts';
import {
  BATCH_RESPONSE_BYTES_MAX,
  BATCH_CONCURRENCY,
  BATCH_OPERATION_BYTES,
  batchBytesMax,
  type HttpLimits,
} from '../../service/limits.ts';
import {
  checkedContentType,
  isRetry,
  META_FIELDS_MAX,
  metaOfFields,
  nonEmptyContext,
} from '../parse/object-headers.ts';
import type { ObjectService } from '../../service/object-service.ts';
import type { ObjectResult } from '../../service/objects/contract.ts';
import { siblingWarning, ttlWarning } from './warnings.ts';
import { checkBodyEncoding } from '../parse/preconditions.ts';
import {
  NO_ROOM_FOR_RESPONSE,
  NOTHING_STORED,
  type Problem,
  Refused,
  invalidParameter,
  withOutcome,
} from '../../service/problems.ts';
import { batchQuorum } from '../parse/quorum-params.ts';
import { NO_QUORUM_DEFAULTS, type QuorumDefaults } from '../../service/buckets/quorum-defaults.ts';
import type { Reply } from '../reply.ts';
import { valueJson } from './sibling-json.ts';
import { expiryFields } from './value-headers.ts';
import { checkedIdempotency } from '../../service/write-id.ts';

/**
 * `POST /v1/batch` runs many operations, each as if it were a request of its own (rule 19).
 *
 *    put a -> get a -> delete a        operations on one key run in order
 *    get b
 *    put c -> put c                    different keys run concurrently
 *
 * A batch is not atomic: each operation has its own write id and outcome. All share one deadline, so the
 * response arrives within the requested timeout.
 */
type OperationResult =
  | Omit<BatchResult, 'problem'>
  /** The whole result as JSON bytes, used when its values are large. */
  | EncodedItem
  | Failed;

/** A failed operation. Its problem becomes JSON when all problems of the batch have been logged. */
class Failed {
  readonly problem: Problem;
  readonly fields: Pick<BatchResult, 'context' | 'final'> | undefined;

  constructor(problem: Problem, fields?: Failed['fields']) {
    this.problem = problem;
    this.fields = fields;
  }
}

export interface BatchOptions {
  readonly service: ObjectService;
  readonly atomicService: AtomicService;
  readonly buckets: Buckets;
  readonly clock: WallClock;
  readonly limits: HttpLimits;
  readonly replicas: () => number;
  readonly monotonicMs: () => number;
  readonly admission: Admission;
  /** Logs the problems of one batch together and returns their JSON bodies. */
  readonly problemBodies: (request: HttpRequest, problems: readonly Problem[]) => readonly ProblemBody[];
}

export class BatchHandler {
  private readonly options: BatchOptions;

  constructor(options: BatchOptions) {
    this.options = options;
  }

  async post(request: HttpRequest): Promise<Reply> {
    const { limits, replicas, monotonicMs, problemBodies } = this.options;
    const quorumFor = batchQuorum(request.query, replicas());
    checkBodyEncoding(request);
    const body = await jsonBody(request, limits.batchBytes, {
      count: (limits.batchOperations + 1) * OPERATION_ITEMS_MAX,
      reason: 'operations',
      detail: `A batch may have at most ${limits.batchOperations} operations, each with at most ${META_FIELDS_MAX} metadata names.`,
    });
    const parsed = envelopeSchema.safeParse(body);
    if (!parsed.success)
      throw invalidParameter('body', 'The body must be {"operations": [...]}, with no other fields.');
    const { operations } = parsed.data;
    if (operations.length > limits.batchOperations) {
      throw invalidParameter('operations', `A batch may have at most ${limits.batchOperations} operations.`);
    }
    const demands = operations.map(demandOfOperation);
    request.demands = demands;
    if (!this.options.admission.hasRoomForBatch(request.tenant, operations.length * BATCH_OPERATION_BYTES))
      throw new Refused({ ...NO_ROOM_FOR_RESPONSE, outcome: 'none' });
    const share = new CapacityShare(this.options.admission.responses, request.tenant);
    share.add(operations.length * BATCH_OPERATION_BYTES);
    const run = new BatchRun(
      this.options,
      share,
      request,
      quorumFor,
      monotonicMs() + quorumFor(NO_QUORUM_DEFAULTS).timeoutMs,
    );
    const results = await run.runAll(operations).finally(() => share.release());
    request.isDegraded = run.isDegraded;
    request.operations = results.map((result, at) => ({
      op: run.valid[at]?.op,
      bucket: run.valid[at]?.bucket,
      problem: result instanceof Failed ? result.problem : undefined,
    }));
    request.demands = demands.map((demand, at) => {
      const result = results[at];
      if (!(result instanceof EncodedItem)) return demand;
      return { ...demand, weight: demand.weight + weightOfBytes(0.75 * result.json.length) };
    });
    const problems = results.flatMap((result, at) => {
      if (!(result instanceof Failed)) return [];
      return isGet(operations[at]) ? result.problem : withOutcome(result.problem);
    });
    const bodies = problemBodies(request, problems).values();
    const items = results.map((result) => {
      if (!(result instanceof Failed)) return result;
      const problem = bodies.next().value;
      return { status: problem?.status, ...result.fields, problem };
    });
    const reply = listReply('results', items);
    const isRefused = problems.some(({ code }) => code === 'overloaded');
    return isRefused ? { ...reply, headers: { ...reply.headers, 'Retry-After': '1' } } : reply;
  }
}

/** The operation may be malformed. Anything but a get may have been meant as a write. */
function isGet(operation: unknown): boolean {
  return isJsonObject(operation) && operation['op'] === 'get';
}

/** Generously more JSON items than a valid operation has. */
const OPERATION_ITEMS_MAX = 1.5 * META_FIELDS_MAX;

const RIGHTS_OF: Record<BatchOperation['op'], readonly Right[]> = {
  get: ['read'],
  put: ['write'],
  delete: ['write'],
  touch: ['write', 'read'],
};

interface Task {
  readonly index: number;
  /** As the client names the key, and as it is stored. The two differ for an atomic key. */
  readonly name: FullKey;
  readonly key: FullKey;
  readonly operation: BatchOperation;
}

/** The state of one batch while its operations run. */
class BatchRun {
  /** The well-formed operations, by their index in the batch. */
  readonly valid: (BatchOperation | undefined)[] = [];
  private readonly options: BatchOptions;
  private readonly share: CapacityShare;
  /** Whether any result is. */
  isDegraded = false;
  private readonly client: Client;
  private readonly principal: Principal;
  private readonly isRetry: boolean;
  private readonly quorumFor: (bucketDefaults: QuorumDefaults) => Quorum;
  private readonly deadlineMs: number;
  private responseBytes = 0;
  private hasExplained = false;
  /**
   * Set when a get was rejected for overload even though it ran alone. The remaining gets then fail without
   * being tried.
   */
  private refusal: Problem | undefined;
  /** Operations that start in the same millisecond with the same defaults share one quorum. */
  private last: { readonly defaults: QuorumDefaults; readonly quorum: Quorum } | undefined;

  constructor(
    options: BatchOptions,
    share: CapacityShare,
    request: HttpRequest,
    quorumFor: (bucketDefaults: QuorumDefaults) => Quorum,
    deadlineMs: number,
  ) {
    this.options = options;
    this.share = share;
    this.client = request;
    this.principal = request.principal;
    this.isRetry = isRetry(request);
    this.quorumFor = quorumFor;
    this.deadlineMs = deadlineMs;
  }

  async runAll(operations: readonly unknown[]): Promise<readonly OperationResult[]> {
    const results = new Array<OperationResult>(operations.length);
    const byKey = new Map<string, Task[]>();
    operations.forEach((each, index) => {
      try {
        const task = parseTask(index, each);
        this.valid[index] = task.operation;
        for (const right of RIGHTS_OF[task.operation.op])
          this.principal.authorize(right, task.operation.bucket);
        // A condition reveals what is stored.
        if (conditionOf(task.operation) !== undefined)
          this.principal.authorize('read', task.operation.bucket);
        const id = latin1(task.key);
        const queue = byKey.get(id);
        if (queue === undefined) byKey.set(id, [task]);
        else queue.push(task);
      } catch (error) {
        results[index] = new Failed(problemIn(error));
      }
    });
    const queues = byKey.values();
    // A get may be rejected only because other keys hold the budget. Retry it alone, followed by the rest of
    // its key's operations.
    const deferred: Task[] = [];
    const workers = Array.from({ length: Math.min(BATCH_CONCURRENCY, byKey.size) }, async () => {
      for (const tasks of queues) {
        for (const task of tasks) {
          const result = await this.runTask(task);
          results[task.index] = result;
          if (byKey.size === 1 || !isRefusedGet(task, result)) continue;
          deferred.push(...tasks.slice(tasks.indexOf(task)));
          break;
        }
      }
    });
    await Promise.all(workers);
    for (const task of deferred) {
      const result = await this.runTask(task);
      results[task.index] = result;
      if (isRefusedGet(task, result)) this.refusal = result.problem;
    }
    return results;
  }

  private async runTask(task: Task): Promise<OperationResult> {
    const { buckets } = this.options;
    try {
      if (task.operation.atomic === true) return await this.runAtomic(task);
      const rules = buckets.cachedRulesFor(task.name) ?? (await this.rulesFor(task));
      const quorum = this.quorumWithin(rules.quorumDefaults, this.timeLeftFor(task));
      const result = await this.start(task, quorum, rules);
      return result.kind === 'failed'
        ? new Failed(this.filterReports(task, result.problem))
        : this.resultOf(task, result, rules);
    } catch (error) {
      return new Failed(problemIn(error));
    }
  }

  /** As in a request of its own, only a put waits for the bucket's rules. */
  private async runAtomic(task: Task): Promise<OperationResult> {
    const { atomicService, buckets } = this.options;
    const { name, key, operation } = task;
    if (operation.op === 'get') return await this.getAtomic(task);
    const put = operation.op === 'put' ? operation : undefined;
    const rules = put && (buckets.cachedRulesFor(name) ?? (await this.rulesFor(task)));
    const result = await writeAtomic(atomicService, {
      client: this.client,
      key,
      timeoutMs: this.timeLeftFor(task),
      operation,
      put: put && rules && { content: this.bodyWithin(put, rules), rules },
      principal: this.principal,
      isRetry: this.isRetry,
    });
    if (!('problem' in result)) return result;
    return new Failed(this.filterReports(task, result.problem), { final: result.isFinal || undefined });
  }

  private async getAtomic(task: Task): Promise<OperationResult> {
    const timeoutMs = this.timeLeftFor(task);
    const obstacle = this.obstacleToGet();
    if (obstacle !== undefined) return new Failed(obstacle);
    const result = await this.options.atomicService.get({ client: this.client, key: task.key, timeoutMs });
    if (result.kind === 'absent') return new Failed(NO_ATOMIC_VALUE);
    if (result.kind === 'failed') return new Failed(this.filterReports(task, result.problem));
    return this.counted(atomicJson(result.part), result.part.value.length);
  }

  /** Throws Refused if too little is left. */
  private timeLeftFor({ operation }: Task): number {
    const leftMs = Math.floor(this.deadlineMs - this.options.monotonicMs());
    if (leftMs < TIMEOUT_MS_MIN) throw new Refused(OUT_OF_TIME[operation.op]);
    return leftMs;
  }

  private bodyWithin(put: Parameters<typeof bodyOf>[0], rules: BucketRules): Uint8Array {
    return bodyOf(put, Math.min(this.options.limits.valueBytes, rules.valueBytesMax));
  }

  private rulesFor({ name, operation }: Task): Promise<BucketRules> {
    // Otherwise each further operation would wait for a whole timeout.
    if (this.options.monotonicMs() >= this.deadlineMs) throw new Refused(OUT_OF_TIME[operation.op]);
    const { timeoutMs } = this.quorumFor(NO_QUORUM_DEFAULTS);
    return this.options.buckets.rulesFor(name, operation.op === 'get' ? 'read' : 'write', timeoutMs);
  }

  private quorumWithin(defaults: QuorumDefaults, leftMs: number): Quorum {
    if (this.last?.defaults === defaults && this.last.quorum.timeoutMs === leftMs) return this.last.quorum;
    const full = this.quorumFor(defaults);
    this.last = { defaults, quorum: withTimeout(full, Math.min(leftMs, full.timeoutMs)) };
    return this.last.quorum;
  }

  /** Throws Refused if the operation is invalid. */
  private start(
    { key, operation }: Task,
    quorum: Quorum,
    rules: BucketRules,
  ): ObjectResult | Promise<ObjectResult> {
    const { service, buckets, clock } = this.options;
    const { client } = this;
    const { reconcile } = rules;
    if (operation.op === 'touch')
      return service.touch({ client, key, quorum, ttlSeconds: operation.ttlSeconds, reconcile });
    const removesUnseen = operation.op === 'delete' || (operation.op === 'put' && operation.replace === true);
    const clientContext = service.verifyContext(key, nonEmptyContext(operation.context, removesUnseen));
    const bytesMax = batchBytesMax(reconcile);
    if (operation.op === 'get') {
      const problem = this.obstacleToGet();
      if (problem !== undefined) return { kind: 'failed', problem };
      return service.get({ client, key, quorum, clientContext, bytesMax, reconcile, reports: undefined });
    }
    const idempotency = checkedIdempotency(operation.idempotencyKey, operation.sequence);
    if (rules.isLastWriteWins) clock.check();
    const put = operation.op === 'put' ? operation : undefined;
    return service.write({
      client,
      principal: this.principal.name,
      key,
      quorum,
      method: put === undefined ? 'DELETE' : 'PUT',
      body: put && this.bodyWithin(put, rules),
      ttlSeconds: put?.ttlSeconds,
      keepsTtl: put?.keepTtl,
      replaces: put?.replace,
      isRetry: this.isRetry,
      defaultTtlSeconds: put && rules.ttlSeconds,
      clientContext,
      idempotency,
      condition: undefined,
      returnValue: false,
      bytesMax,
      reconcile,
      mayOverwrite: () => buckets.mayOverwrite(key),
      reports: undefined,
    });
  }

  private obstacleToGet(): Problem | undefined {
    if (this.responseBytes > BATCH_RESPONSE_BYTES_MAX) return RESPONSE_TOO_LARGE;
    if (this.refusal !== undefined) return this.refusal;
    return this.options.admission.hasRoomForValues(this.share, this.responseBytes)
      ? undefined
      : NO_ROOM_FOR_RESPONSE;
  }

  /**
   * Keeps the operation reports only for a client with the `admin` right, and only once per batch, because
   * failures share a cause.
   */
  private filterReports({ name }: Task, problem: Problem): Problem {
    if (problem.reports === undefined) return problem;
    if (this.hasExplained || !this.principal.may('admin', bucketOf(name)))
      return { ...problem, reports: undefined };
    this.hasExplained = true;
    return problem;
  }

  private resultOf(
    { operation, key }: Task,
    result: Exclude<ObjectResult, { kind: 'failed' }>,
    rules: BucketRules,
  ): OperationResult {
    if (result.kind === 'done') {
      const superseded = result.isSuperseded === true ? (true as const) : undefined;
      const existed =
        result.existed === undefined || !this.principal.may('read', operation.bucket)
          ? undefined
          : result.existed;
      const reconcile = operation.op === 'put' && rules.mayOverwrite ? LAST_WRITE_WINS : undefined;
      const put = operation.op === 'put' ? operation : undefined;
      const warning = put && ttlWarning(rules, put.ttlSeconds);
      const sibling = siblingWarning(result, rules, this.principal, key, put?.replace);
      const done = {
        status: 204,
        context: result.token,
        etag: result.etag,
        superseded,
        replayed: result.isReplayed,
        existed,
        reconcile,
        warning: sibling && warning ? `${warning}; ${sibling}` : (sibling ?? warning),
      } as const;
      return result.expiry === undefined ? done : { ...done, ...expiryFields(result.expiry) };
    }
    const { representation } = result;
    const bytes = representation.parts.reduce((sum, { value }) => sum + value.length, 0);
    if (representation.status === 404) return new Failed(NOTHING_STORED, { context: representation.token });
    const json = valueJson(representation);
    this.isDegraded ||= result.isPartial === true;
    return this.counted(result.isPartial === true ? { ...json, degraded: true } : json, bytes);
  }

  /** Counts a get's result, whose values have so many bytes, against the limits of the response. */
  private counted(json: Omit<BatchResult, 'problem'>, bytes: number): OperationResult {
    this.responseBytes += bytes;
    if (bytes <= BATCH_OPERATION_BYTES / 4 && json.status === 200) {
      this.share.add(bytes + (json.context?.length ?? 0));
      return json;
    }
    const encoded = new EncodedItem(json);
    this.share.add(encoded.json.length);
    return encoded;
  }
}

function isRefusedGet({ operation }: Task, result: OperationResult): result is Failed {
  return operation.op === 'get' && result instanceof Failed && result.problem.code === 'overloaded';
}

/** What `null` stands for, as Python writes `None` and Go a nil map. In other fields it is an error. */
const EMPTY_FIELDS = Object.entries({ context: '', contentType: '', meta: undefined });

function parseTask(index: number, input: unknown): Task {
  if (isJsonObject(input))
    for (const [field, empty] of EMPTY_FIELDS) if (input[field] === null) input[field] = empty;
  const parsed = operationSchema.safeParse(withShortMeta(input));
  if (!parsed.success) {
    // An issue's path contains only schema field names, so this never repeats client input.
    const field = parsed.error.issues[0]?.path[0];
    const fieldError = typeof field === 'string' ? `"${field}" is missing or not valid. ` : '';
    throw invalidParameter(
      reasonOfMalformed(isJsonObject(input) && input['atomic'] === true),
      `${fieldError}An operation is {"op": "get" | "put" | "delete", "bucket", "key", "context"?}. A put needs "valueBase64" and may have "contentType", "meta", "ttlSeconds", "keepTtl" and "replace". A put or delete may have "idempotencyKey" and "sequence". A touch is {"op": "touch", "bucket", "key", "ttlSeconds"}. Any operation may have "atomic", the put or delete of an atomic key "ifMatch", and its put "ifNoneMatch". Other fields are not allowed.`,
    );
  }
  const operation = parsed.data;
  if (operation.op === 'put' && operation.meta !== undefined)
    operation.meta = (input as typeof operation).meta;
  checkKindOfKey(operation);
  const name = keyOfText(operation.bucket, operation.key);
  return { index, name, key: operation.atomic === true ? atomicKeyOf(name) : name, operation };
}

/**
 * Returns the operation with only the first invalid member of its metadata, if there is one. The schema would
 * build a costly issue for each, and its copy would drop the name `__proto__`, which is valid.
 */
export function withShortMeta(input: unknown): unknown {
  if (!isJsonObject(input) || !isJsonObject(input['meta'])) return input;
  const invalid = Object.values(input['meta']).find((value) => typeof value !== 'string');
  return { ...input, meta: invalid === undefined ? {} : { invalid } };
}

/** Returns the stored form of a put's value, which is decoded directly behind its head. */
export function bodyOf(
  { contentType, meta, valueBase64 }: Omit<Extract<BatchOperation, { op: 'put' }>, 'op' | 'bucket' | 'key'>,
  bytesMax: number,
): Uint8Array {
  const head = encodeBodyHead(checkedContentType(contentType), metaOfFields(meta));
  const valueBytes = Buffer.byteLength(valueBase64, 'base64');
  const body = Buffer.allocUnsafe(head.length + valueBytes);
  body.set(head);
  const written = body.write(valueBase64, head.length, 'base64');
  // Buffer's decoder skips invalid characters, so accept only text that encodes back to itself.
  if (written !== valueBytes || body.toString('base64', head.length) !== valueBase64)
    throw invalidParameter('value', 'valueBase64 must be padded base64.');
  if (valueBytes <= bytesMax) return body;
  throw new Refused({
    code: 'value_too_large',
    detail: `The value is larger than ${bytesMax} bytes, the limit of the bucket or cluster.`,
  });
}

function problemIn(error: unknown): Problem {
  if (error instanceof Refused) return error.problem;
  throw error;
}

const RESPONSE_TOO_LARGE: Problem = {
  code: 'value_too_large',
  reason: 'answer',
  detail: `Earlier gets in this batch already returned more than ${BATCH_RESPONSE_BYTES_MAX} bytes of values. Get this key in another batch.`,
};

const NOT_STARTED = 'The batch timed out before this operation started, so nothing was sent.';
const OUT_OF_TIME: Record<BatchOperation['op'], Problem> = {
  get: { code: 'timeout', detail: NOT_STARTED },
  put: { code: 'timeout', outcome: 'none', detail: NOT_STARTED },
  delete: { code: 'timeout', outcome: 'none', detail: NOT_STARTED },
  touch: { code: 'timeout', outcome: 'none', detail: NOT_STARTED },
};
