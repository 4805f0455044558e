import type * as wire from '@circlet/api/objects.ts';
import { bodyBytes, toBase64, toUtf8 } from './bytes.ts';
import { CircletError, invalidParameter, withOutcome } from './errors.ts';
import type { Http } from './transport/http.ts';
import { keyPath } from './names.ts';
import { quorumQuery } from './query.ts';
import { batchResults } from './responses.ts';
import { pause } from './transport/retry.ts';
import type { BatchOperation, CallOptions, ReadResult } from './types.ts';
import { identifyWrite, type WriteIdentity } from './writes/writes.ts';

/** The server's limits for one request. */
export const BATCH_OPERATIONS_MAX = 256;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

/** Room for an operation's idempotency key, its sequence number and its share of the envelope. */
const IDENTITY_BYTES_MAX = 400;

export type BatchResult = ReadResult | CircletError;

interface Task {
  readonly index: number;
  readonly operation: BatchOperation;
  readonly keyPath: string;
  /** The operation's JSON, without what identifies a write. */
  readonly json: string;
  identity?: WriteIdentity;
  mayBeApplied: boolean;
}

/** Runs any number of operations in as many requests as the limits require, one after the other. */
export async function runBatch(
  http: Http,
  operations: readonly BatchOperation[],
  options: CallOptions,
): Promise<BatchResult[]> {
  const results: BatchResult[] = [];
  const chunk = new Map<string, Task>();
  let bytes = 0;
  const flush = async (): Promise<void> => {
    await runChunk(http, [...chunk.values()], options, results);
    chunk.clear();
    bytes = 0;
  };
  for (const [index, operation] of operations.entries()) {
    const task = taskOf(operation, index);
    if (task instanceof CircletError) {
      results[index] = task;
      continue;
    }
    const size = toUtf8(task.json).length + IDENTITY_BYTES_MAX;
    // A key appears once in a request, so a retry cannot reorder its operations.
    if (chunk.has(task.keyPath) || chunk.size === BATCH_OPERATIONS_MAX || bytes + size > BATCH_BYTES_MAX)
      await flush();
    chunk.set(task.keyPath, task);
    bytes += size;
  }
  await flush();
  return results;
}

function taskOf(operation: BatchOperation, index: number): Task | CircletError {
  try {
    const path = keyPath(operation.bucket, operation.key);
    const json = JSON.stringify(wireOperation(operation));
    return { index, operation, keyPath: path, json, mayBeApplied: false };
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    return withOutcome(error, operation.op === 'get' ? undefined : 'none');
  }
}

function wireOperation(operation: BatchOperation): wire.BatchOperation {
  const { op, bucket, key, context } = operation;
  if (op === 'get' || op === 'delete') return { op, bucket, key, context };
  if (op !== 'put') throw invalidParameter('op must be get, put or delete.');
  const { value, contentType, meta, ttlSeconds } = operation;
  return { op, bucket, key, context, contentType, meta, ttlSeconds, valueBase64: toBase64(bodyBytes(value)) };
}

/** `Http` retries a request that fails as a whole. This retries the operations that fail inside a response. */
async function runChunk(
  http: Http,
  tasks: readonly Task[],
  options: CallOptions,
  results: BatchResult[],
): Promise<void> {
  for (const task of tasks) {
    const { operation } = task;
    if (operation.op !== 'get')
      task.identity = identifyWrite(operation.op, task.keyPath, operation, http.retry);
  }
  let pending = tasks;
  try {
    for (let failures = 0; pending.length > 0; ) {
      const replies = await send(http, pending, options);
      const again: Task[] = [];
      let retryAfterMs: number | undefined;
      for (const [at, task] of pending.entries()) {
        const result = replies[at] as BatchResult;
        results[task.index] = result instanceof CircletError ? errorOf(task, result) : result;
        if (!(result instanceof CircletError)) continue;
        const isSafe = !task.mayBeApplied || task.identity?.idempotent === true;
        if (result.retryable && isSafe) retryAfterMs = result.retryAfterMs ?? 0;
        if ((result.retryable && isSafe) || didNotFit(result)) again.push(task);
      }
      const madeProgress = again.length < pending.length;
      pending = again;
      if (retryAfterMs === undefined && madeProgress) continue;
      const delayMs = http.retry.delayMs(++failures, retryAfterMs);
      if (delayMs === undefined) return;
      await pause(delayMs, options.signal);
    }
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    for (const task of pending) results[task.index] = errorOf(task, error);
  } finally {
    for (const task of tasks) task.identity?.release();
  }
}

/** The response had reached its size limit before this get. */
function didNotFit(error: CircletError): boolean {
  return error.code === 'value_too_large' && error.problem?.reason === 'answer';
}

/** Records a failed attempt, and returns the task's own copy of the error, with the outcome of all its attempts. */
function errorOf(task: Task, error: CircletError): CircletError {
  const isWrite = task.identity !== undefined;
  task.mayBeApplied ||= isWrite && error.outcome === 'unknown';
  const copy = new CircletError(error.message, error);
  return withOutcome(copy, isWrite ? (task.mayBeApplied ? 'unknown' : 'none') : undefined);
}

async function send(http: Http, tasks: readonly Task[], options: CallOptions): Promise<BatchResult[]> {
  const response = await http.send(
    {
      method: 'POST',
      path: `/v1/batch${quorumQuery(options)}`,
      headers: { 'content-type': 'application/json' },
      body: toUtf8(`{"operations":[${tasks.map(jsonWithIdentity).join(',')}]}`),
      isWrite: tasks.some(({ identity }) => identity !== undefined),
      idempotent: tasks.every(({ identity }) => identity?.idempotent ?? true),
    },
    options,
  );
  for (const task of tasks) task.mayBeApplied ||= task.identity !== undefined && response.afterUnknown;
  return batchResults(
    response,
    tasks.map(({ identity }) => identity !== undefined),
  );
}

function jsonWithIdentity({ json, identity }: Task): string {
  const fields = JSON.stringify({ idempotencyKey: identity?.idempotencyKey, sequence: identity?.sequence });
  return fields === '{}' ? json : `${json.slice(0, -1)},${fields.slice(1)}`;
}
