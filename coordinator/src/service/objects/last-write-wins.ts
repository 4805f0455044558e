import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import { assert } from '@circlet/shared/assert.ts';
import { findWrite } from '@circlet/shared/causality/key-state.ts';
import {
  contextOfLosers,
  isAllOnOwners,
  lastWritten,
  laterThan,
  touchOfSpared,
} from '../buckets/last-write.ts';
import { beforeOverwrite, fromOwners } from '../../core/request/quorum.ts';
import { asWriteFailure } from '../../core/request/request-executor.ts';
import type { ClientResponse } from '../../core/responses.ts';
import type { Submission, WriteSubmission } from '../port.ts';
import { submit, withTimeLeft } from './submit.ts';
import type { ObjectWrite, WriteOutcome, ObjectServiceOptions } from './contract.ts';

/**
 * After a slower read, a put replaces no unread value: the bucket may have left `lww`, which must apply
 * within five seconds.
 */
const REPLACE_WITHIN_MS = 1_000;
const ALL_OWNERS_MS = 100;
const SIBLING_LIMIT_ATTEMPTS_MAX = 8;

/**
 * Returns whether the write needs the `lww` read. A delete or conditional put without a context already
 * replaces all that it reads.
 */
export function needsLastWriteRead({ reconcile, method, clientContext, condition }: ObjectWrite): boolean {
  return (
    reconcile === LAST_WRITE_WINS &&
    (clientContext !== undefined || (method === 'PUT' && condition === undefined))
  );
}

export function replacesUnread({
  mayOverwrite,
  replaces,
  method,
  clientContext,
  condition,
}: ObjectWrite): boolean {
  return (
    (mayOverwrite === true || replaces === true) &&
    method === 'PUT' &&
    clientContext === undefined &&
    condition === undefined
  );
}

/**
 * Submits a write to an `lww` bucket. Concurrent puts stay siblings until a later put replaces them, so
 * they can reach the sibling limit. That failure writes nothing, and the next attempt reads those siblings
 * and replaces them.
 */
export async function submitLastWriteWins(
  options: ObjectServiceOptions,
  objectWrite: ObjectWrite,
  request: WriteSubmission,
): Promise<WriteOutcome> {
  const beganMs = options.monotonicMs();
  for (let attempt = 1; ; attempt++) {
    const response = await readThenWrite(
      options,
      objectWrite,
      { ...request, quorum: withTimeLeft(options, request.quorum, beganMs) },
      beganMs,
    );
    const isAtSiblingLimit = response.kind === 'failed' && response.failure.code === 'too_many_siblings';
    if (
      !isAtSiblingLimit ||
      !mayStillReplace(options, objectWrite, beganMs) ||
      attempt === SIBLING_LIMIT_ATTEMPTS_MAX
    )
      return response;
  }
}

/**
 * Reads the key first, so that the write wins over every sibling that it finds. Against those of owners that are
 * down, its timestamp decides.
 */
async function readThenWrite(
  options: ObjectServiceOptions,
  objectWrite: ObjectWrite,
  request: WriteSubmission,
  beganMs: number,
): Promise<WriteOutcome> {
  const { key, quorum, write } = request;
  const readMs = options.monotonicMs();
  const majority = beforeOverwrite(quorum, options.port.cluster.replicas);
  const get = {
    kind: 'get' as const,
    key,
    quorum: majority,
    atMs: write.writtenAtMs,
    atLeast: undefined,
  };
  const ofAll =
    write.keyed && replacesUnread(objectWrite) ? await readAllOwners(options, get, objectWrite) : undefined;
  const found =
    ofAll ??
    (await submit(options, { ...get, quorum: withTimeLeft(options, majority, readMs) }, objectWrite));
  const isWhole = ofAll?.read.agreed !== undefined;
  if (found.kind === 'failed') return { ...found, failure: asWriteFailure(found.failure) };
  assert(found.kind === 'read', 'a get reads or fails');
  const remaining = { ...request, quorum: withTimeLeft(options, quorum, readMs) };
  const mayReplace = mayStillReplace(options, objectWrite, beganMs);
  const context = mayReplace ? contextOfLosers(found.read, write, isWhole) : request.context;
  // Another attempt at a retryable write may not replace what this one does.
  const winner = laterThan(found.read, write, write.keyed ? request.context : context);
  const response = await submit(options, { ...remaining, context, write: winner }, objectWrite);
  const hasSpared = mayReplace && !(isWhole && context !== undefined);
  const touch = hasSpared && response.kind !== 'failed' ? touchOfSpared(found.read, winner) : undefined;
  // The put has succeeded whatever becomes of the touch, and the next put replaces what that misses.
  if (touch !== undefined)
    await submit(
      options,
      {
        ...touch,
        kind: 'touch',
        key,
        quorum: withTimeLeft(options, { ...majority, withoutOwners: 'degrade' }, readMs),
        atMs: write.writtenAtMs,
      },
      objectWrite,
    );
  // A retry keeps the timestamp of its first attempt, so it loses to anything written since.
  const { state } = found.read;
  const hasLost =
    findWrite(state, write.writeId) !== undefined &&
    lastWritten(options.etagKey, state.siblings)?.writeId !== write.writeId;
  return hasLost ? { ...response, hasLost } : response;
}

/** Returns undefined if a write may be elsewhere than on the owners, or if one of them is slow. */
async function readAllOwners(
  options: ObjectServiceOptions,
  get: Extract<Submission, { kind: 'get' }>,
  write: ObjectWrite,
): Promise<Extract<ClientResponse, { kind: 'read' }> | undefined> {
  const { cluster } = options.port;
  if (get.quorum.timeoutMs < 2 * ALL_OWNERS_MS || !isAllOnOwners(cluster)) return undefined;
  const quorum = fromOwners({
    ...get.quorum,
    r: cluster.replicas,
    levels: { r: 'all' },
    timeoutMs: ALL_OWNERS_MS,
  });
  const found = await submit(options, { ...get, quorum }, write);
  return found.kind === 'read' ? found : undefined;
}

function mayStillReplace(options: ObjectServiceOptions, write: ObjectWrite, beganMs: number): boolean {
  return (
    replacesUnread(write) && (write.replaces === true || options.monotonicMs() - beganMs <= REPLACE_WITHIN_MS)
  );
}
