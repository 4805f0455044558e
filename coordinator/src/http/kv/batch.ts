import {
  envelopeSchema,
  type BatchOperation,
  operationSchema,
  type BatchResult,
} from '@circlet/api/objects.ts';
import type { ProblemBody } from '@circlet/api/problems.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { SMALL_BYTES_MAX, TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Principal } from '../../auth/principal.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { WallClock } from '../../service/buckets/wall-clock.ts';
import type { Quorum } from '../../core/client.ts';
import { type ByteBudget, NO_ROOM_FOR_RESPONSE, BudgetShare } from '../../service/byte-budget.ts';
import type { Call } from '../request.ts';
import { conflictOf } from './conflict.ts';
import { dateOf } from '../parse/http-date.ts';
import { jsonBody } from '../parse/json-body.ts';
import { Encoded, listReply } from './json-list.ts';
import { bucketOf, keyOfText } from '../parse/key-path.ts';
import {
  BATCH_RESPONSE_BYTES_MAX,
  BATCH_LANES,
  BATCH_OPERATION_BYTES,
  BATCH_SIBLINGS_BYTES_MAX,
  type HttpLimits,
  SIBLINGS_RESPONSE_BYTES_MAX,
} from '../../service/limits.ts';
import { checkedContentType, metaOfFields } from '../parse/object-headers.ts';
import type { ObjectRequests, ObjectResult } from '../../service/object-requests.ts';
import { checkCoding } from '../parse/preconditions.ts';
import { NOTHING_STORED, type Problem, Refused, invalidParameter } from '../../service/problems.ts';
import { batchQuorum } from '../parse/quorum-params.ts';
import { NO_QUORUM_DEFAULTS, type QuorumDefaults } from '../../service/buckets/quorum-defaults.ts';
import type { Reply } from '../reply.ts';
import type { Representation } from '../../service/representation.ts';
import { base64, siblingJson } from './sibling-json.ts';
import { checkedIdempotency } from '../../service/write-id.ts';

/**
 * POST /v1/batch: many operations, each as if it had been called alone (protocol.md, rule 19).
 *
 *     lane 1   put a -> get a -> delete a        operations on one key, in order
 *     lane 2   get b
 *     lane 3   put c -> put c                    different keys, at once
 *
 * Nothing is atomic: every operation has its own write-id and outcome. All of them share one deadline, so that the answer
 * comes within the timeout that was asked for.
 */
type OperationResult = Omit<BatchResult, 'problem' | 'status'> & {
  readonly status?: number;
  readonly problem?: Problem;
  /** The whole result, where it has large values. */
  readonly encoded?: Encoded;
};

export interface BatchOptions {
  readonly requests: ObjectRequests;
  readonly buckets: Buckets;
  readonly clock: WallClock;
  readonly limits: HttpLimits;
  readonly replicas: () => number;
  readonly monotonicMs: () => number;
  readonly responses: ByteBudget;
  /** The problems of one batch as JSON, reported together. */
  readonly problemBodies: (call: Call, problems: readonly Problem[]) => readonly ProblemBody[];
}

export class Batch {
  private readonly options: BatchOptions;

  constructor(options: BatchOptions) {
    this.options = options;
  }

  async post(call: Call): Promise<Reply> {
    const { limits, replicas, monotonicMs, problemBodies } = this.options;
    const quorumIn = batchQuorum(call.query, replicas());
    checkCoding(call);
    // Judged by the length first: parsing is most of what a refusal would cost.
    const length = Number(call.header('content-length') ?? 0);
    if (length > UNPARSED_BYTES) this.admit(Math.min(limits.batchOperations, length / OPERATION_CHARS));
    const parsed = envelopeSchema.safeParse(await jsonBody(call, limits.batchBytes));
    if (!parsed.success) throw invalidParameter('body', 'A batch is {"operations": [...]} and nothing else.');
    const { operations } = parsed.data;
    if (operations.length > limits.batchOperations) {
      throw invalidParameter('operations', `A batch may have ${limits.batchOperations} operations.`);
    }
    this.admit(operations.length);
    const share = new BudgetShare(this.options.responses);
    share.add(operations.length * BATCH_OPERATION_BYTES);
    const run = new BatchRun(
      this.options,
      share,
      call.principal,
      quorumIn,
      monotonicMs() + quorumIn(NO_QUORUM_DEFAULTS).timeoutMs,
    );
    const results = await run.all(operations).finally(() => share.release());
    const problems = results.flatMap(({ problem }) => problem ?? []);
    const bodies = problemBodies(call, problems).values();
    const answers = results.map(({ problem, encoded, ...rest }) => {
      if (encoded !== undefined) return encoded;
      const body = problem === undefined ? undefined : bodies.next().value;
      return body === undefined ? rest : { status: body.status, ...rest, problem: body };
    });
    const reply = listReply('results', answers);
    const isRefused = problems.some(({ code }) => code === 'overloaded');
    return isRefused ? { ...reply, headers: { ...reply.headers, 'Retry-After': '1' } } : reply;
  }

  /** Half of the budget is kept for the values of the batches that were admitted. */
  private admit(operations: number): void {
    const { responses } = this.options;
    const bytes = operations * BATCH_OPERATION_BYTES;
    if (bytes > SMALL_BYTES_MAX && !responses.hasRoom(bytes + responses.bytesMax / 2))
      throw new Refused({ ...NO_ROOM_FOR_RESPONSE, outcome: 'none' });
  }
}

const UNPARSED_BYTES = 4 * 1024;
/** About the JSON of a get with a short key. */
const OPERATION_CHARS = 40;

interface Task {
  readonly index: number;
  readonly key: FullKey;
  readonly operation: BatchOperation;
}

class BatchRun {
  private readonly options: BatchOptions;
  private readonly share: BudgetShare;
  private readonly principal: Principal;
  private readonly quorumIn: (preset: QuorumDefaults) => Quorum;
  private readonly deadlineMs: number;
  private answerBytes = 0;
  private isExplained = false;
  /** A get was refused though no other operation of this batch was under way: the rest are not tried. */
  private refusal: Problem | undefined;

  constructor(
    options: BatchOptions,
    share: BudgetShare,
    principal: Principal,
    quorumIn: (preset: QuorumDefaults) => Quorum,
    deadlineMs: number,
  ) {
    this.options = options;
    this.share = share;
    this.principal = principal;
    this.quorumIn = quorumIn;
    this.deadlineMs = deadlineMs;
  }

  async all(operations: readonly unknown[]): Promise<readonly OperationResult[]> {
    const results: OperationResult[] = [];
    const byKey = new Map<string, Task[]>();
    operations.forEach((each, index) => {
      try {
        const task = { index, ...checked(each) };
        this.principal.demand(task.operation.op === 'get' ? 'read' : 'write', bucketOf(task.key));
        const name = latin1(task.key);
        const queue = byKey.get(name);
        if (queue === undefined) byKey.set(name, [task]);
        else queue.push(task);
      } catch (error) {
        results[index] = { problem: problemIn(error) };
      }
    });
    const waiting = byKey.values();
    // A get may be refused only because the other lanes have taken the budget. It is tried again alone, with what follows it on its key.
    const later: Task[] = [];
    const lanes = Array.from({ length: Math.min(BATCH_LANES, byKey.size) }, async () => {
      for (const tasks of waiting) {
        for (const [at, task] of tasks.entries()) {
          const result = await this.one(task);
          results[task.index] = result;
          if (byKey.size === 1 || !isRefusedGet(task, result)) continue;
          later.push(...tasks.slice(at));
          break;
        }
      }
    });
    await Promise.all(lanes);
    for (const task of later) {
      const result = await this.one(task);
      results[task.index] = result;
      if (isRefusedGet(task, result)) this.refusal = result.problem;
    }
    return results;
  }

  private async one(task: Task): Promise<OperationResult> {
    const rules = await this.options.buckets.rulesFor(task.key);
    const leftMs = Math.floor(this.deadlineMs - this.options.monotonicMs());
    if (leftMs < TIMEOUT_MS_MIN) return { problem: OUT_OF_TIME[task.operation.op] };
    try {
      const quorum = this.quorumIn(rules.quorumDefaults);
      const inTime = { ...quorum, timeoutMs: Math.min(leftMs, quorum.timeoutMs) };
      const result = await this.run(task, inTime, rules);
      return result.kind === 'failed' ? { problem: this.shown(task, result.problem) } : this.resultOf(result);
    } catch (error) {
      return { problem: problemIn(error) };
    }
  }

  private async run({ key, operation }: Task, quorum: Quorum, rules: BucketRules): Promise<ObjectResult> {
    const { requests, limits, clock } = this.options;
    const sent = requests.verifyContext(key, operation.context);
    const { reconcile, isLastWriteWins, valueBytesMax } = rules;
    // Of values of which one is shown, all have to be there to choose from.
    const bytesMax = reconcile === undefined ? BATCH_SIBLINGS_BYTES_MAX : SIBLINGS_RESPONSE_BYTES_MAX;
    const head = { key, quorum, sent, bytesMax, reconcile };
    if (operation.op === 'get') {
      if (this.answerBytes > BATCH_RESPONSE_BYTES_MAX) return { kind: 'failed', problem: ANSWER_TOO_LARGE };
      if (this.refusal !== undefined) return { kind: 'failed', problem: this.refusal };
      if (this.answerBytes > SMALL_BYTES_MAX && !this.share.hasRoom(0))
        return { kind: 'failed', problem: NO_ROOM_FOR_RESPONSE };
      return await requests.get(head);
    }
    const write = {
      ...head,
      principal: this.principal.name,
      ttlSeconds: undefined,
      idempotency: checkedIdempotency(operation.idempotencyKey, operation.sequence),
      condition: undefined,
      returnValue: false,
    };
    if (isLastWriteWins) clock.check();
    if (operation.op === 'delete') {
      return await requests.write({ ...write, method: 'DELETE', body: undefined });
    }
    const contentType = checkedContentType(operation.contentType);
    const value = valueOf(operation.valueBase64, Math.min(limits.valueBytes, valueBytesMax));
    const body = { contentType, meta: metaOfFields(operation.meta ?? {}), value };
    return await requests.write({
      ...write,
      method: 'PUT',
      body,
      ttlSeconds: operation.ttlSeconds,
      defaultTtlSeconds: rules.ttlSeconds,
      mayOverwrite: rules.mayOverwrite,
    });
  }

  /** How it came about is for those who may ask for that, and is said once: a thousand operations fail for one reason. */
  private shown({ key }: Task, problem: Problem): Problem {
    if (problem.reports === undefined) return problem;
    if (this.isExplained || !this.principal.may('admin', bucketOf(key)))
      return { ...problem, reports: undefined };
    this.isExplained = true;
    return problem;
  }

  private resultOf(result: Exclude<ObjectResult, { kind: 'failed' }>): OperationResult {
    if (result.kind === 'done')
      return {
        status: 204,
        ...naming(result.token, result.etag),
        ...(result.isSuperseded && { superseded: true }),
      };
    const { representation } = result;
    const bytes = representation.parts.reduce((sum, { value }) => sum + value.length, 0);
    this.answerBytes += bytes;
    if (representation.status === 404)
      return { ...naming(representation.token, undefined), problem: NOTHING_STORED };
    if (bytes <= BATCH_OPERATION_BYTES / 4 && representation.status === 200) {
      this.share.add(bytes + (representation.token?.length ?? 0));
      return valueJson(representation);
    }
    const encoded = new Encoded(valueJson(representation));
    this.share.add(encoded.json.length);
    return { encoded };
  }
}

function isRefusedGet({ operation }: Task, { problem }: OperationResult): boolean {
  return operation.op === 'get' && problem?.code === 'overloaded';
}

/** One value or several as JSON. */
export function valueJson({
  status,
  token,
  etag,
  parts,
  omitted,
  unmerged,
}: Representation): Omit<BatchResult, 'problem'> {
  const [part] = parts;
  if (status === 300 || part === undefined) {
    const siblings = parts.map(siblingJson);
    return {
      status,
      ...naming(token, etag),
      conflict: conflictOf(unmerged),
      siblings,
      ...(omitted > 0 ? { siblingsOmitted: omitted } : {}),
    };
  }
  const { contentType, meta, value, writtenAtMs, ttlSeconds } = part;
  return {
    status,
    ...naming(token, etag),
    contentType,
    lastModified: dateOf(writtenAtMs).toISOString(),
    ...(meta.length > 0 ? { meta: Object.fromEntries(meta) } : {}),
    ...(ttlSeconds === undefined ? {} : { ttlSeconds }),
    valueBase64: base64(value),
  };
}

function naming(token: string | undefined, etag: string | undefined): { context?: string; etag?: string } {
  return { ...(token === undefined ? {} : { context: token }), ...(etag === undefined ? {} : { etag }) };
}

function checked(input: unknown): { readonly key: FullKey; readonly operation: BatchOperation } {
  const parsed = operationSchema.safeParse(input);
  if (!parsed.success) {
    // A path holds names of the schema only: an unknown field has none.
    const field = parsed.error.issues[0]?.path[0];
    const wrong = typeof field === 'string' ? `"${field}" is missing or not valid. ` : '';
    throw invalidParameter(
      'operation',
      `${wrong}An operation is {"op": "get" | "put" | "delete", "bucket", "key", "context"?}; a put has "valueBase64" and may have "contentType", "meta" and "ttlSeconds", a put or delete may have "idempotencyKey" and "sequence"; other fields are not known.`,
    );
  }
  const operation = parsed.data;
  // The parser's copy lacks a name __proto__, which metadata may have.
  if (operation.op === 'put' && operation.meta !== undefined)
    operation.meta = (input as typeof operation).meta;
  return { key: keyOfText(operation.bucket, operation.key), operation };
}

function valueOf(text: string, bytesMax: number): Uint8Array {
  const value = Buffer.from(text, 'base64');
  // The decoder skips what is not base64: only what encodes back to the same text is a value.
  if (value.toString('base64') !== text) {
    throw invalidParameter('value', 'valueBase64 has to be base64 with its padding.');
  }
  if (value.length <= bytesMax) return value;
  throw new Refused({ code: 'value_too_large', detail: `The value is larger than ${bytesMax} bytes.` });
}

function problemIn(error: unknown): Problem {
  if (error instanceof Refused) return error.problem;
  throw error;
}

const ANSWER_TOO_LARGE: Problem = {
  code: 'value_too_large',
  reason: 'answer',
  detail: `The values of one batch may have ${BATCH_RESPONSE_BYTES_MAX} bytes in all, and those before this get had more. Get this key in another batch.`,
};

const NOT_ASKED = 'The timeout of the batch had passed before this operation was begun, so nothing was sent.';
const OUT_OF_TIME: Record<BatchOperation['op'], Problem> = {
  get: { code: 'timeout', detail: NOT_ASKED },
  put: { code: 'timeout', outcome: 'none', detail: NOT_ASKED },
  delete: { code: 'timeout', outcome: 'none', detail: NOT_ASKED },
};
