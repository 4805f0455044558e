import { LAST_WRITE_WINS } from '@circlet/shared/api/codes.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Reconcile } from '../buckets/reconcile.ts';
import type { ReadResult } from '../../core/client.ts';
import { etagOf } from '../../core/request/etag.ts';
import type { ClientResponse } from '../../core/responses.ts';
import { problemOf, reportsOfFailure } from '../problems.ts';
import { CorruptValueError, type Representation, represent, representLast } from '../representation.ts';
import type { ObjectGet, ObjectResult, ReadOutcome, ObjectServiceOptions } from './contract.ts';
import { waitFor } from '../../telemetry/waits.ts';

/**
 * Converts a read into its representation, resolving siblings as the bucket specifies. Only a reconciler
 * makes this asynchronous.
 */
export function resultOfRead(
  options: ObjectServiceOptions,
  { key, bytesMax, reconcile }: Pick<ObjectGet, 'key' | 'bytesMax' | 'reconcile'>,
  read: ReadResult,
  request: 'get' | 'write',
): ReadOutcome | Promise<ReadOutcome> {
  try {
    if (reconcile === LAST_WRITE_WINS) return resultWith(representLast(options, key, read));
    const all = represent(options, key, read, bytesMax);
    if (reconcile === undefined || all.status !== 300) return resultWith(all);
    return applyReconciler(key, all, reconcile).then(resultWith, (error: unknown) =>
      unreadable(options, error, request),
    );
  } catch (error) {
    return unreadable(options, error, request);
  }
}

function unreadable(options: ObjectServiceOptions, error: unknown, request: 'get' | 'write'): ReadOutcome {
  options.alarm(error instanceof CorruptValueError ? 'value_damaged' : 'value_unreadable', error);
  return { kind: 'failed', problem: problemOf({ code: 'internal', outcome: undefined }, request) };
}

/** Converts an outcome that carries no value. */
export function resultOfOutcome(
  options: ObjectServiceOptions,
  key: FullKey,
  response: Exclude<ClientResponse, { readonly kind: 'read' }>,
  request: 'get' | 'write',
  isPut = false,
): ObjectResult {
  const { tokens, etagKey } = options;
  switch (response.kind) {
    case 'written': {
      const etag =
        isPut && response.maySpareValues !== true ? etagOf(etagKey, [response.writeId]) : undefined;
      const token = tokens.issue(key, response.context);
      const isSuperseded = response.context.superseded === response.writeId || response.hasLost === true;
      const { isReplayed, hasSibling, existed } = response;
      return { kind: 'done', token, etag, isSuperseded, isReplayed, hasSibling, existed };
    }
    case 'nothing': {
      // The key was never written, or holds only tombstones, whose context the client can send when it
      // recreates the key.
      const isEmpty = response.context.history.actors.length === 0;
      return {
        kind: 'done',
        token: isEmpty ? undefined : tokens.issue(key, response.context),
        etag: undefined,
        existed: false,
      };
    }
    case 'failed':
      return {
        kind: 'failed',
        problem: {
          ...problemOf(response.failure, request),
          ...reportsOfFailure(response.failure.code, response.reports),
        },
      };
    default:
      return unreachable(response);
  }
}

function resultWith(representation: Representation): ReadOutcome {
  return { kind: 'representation', representation };
}

/**
 * Merges siblings with the bucket's reconciler, or returns them with the reason why they were not merged. The
 * merged value keeps the ETag and context of all its siblings, so the next write with that context resolves
 * them.
 *
 * The value is not written back: that could undo a removal that a client made from the same siblings (rule
 * 16).
 */
async function applyReconciler(
  key: FullKey,
  representation: Representation,
  reconcile: Reconcile,
): Promise<Representation> {
  const { parts, etag, token } = representation;
  // Without an ETag, some siblings were omitted. Without a token, the next write could not replace them.
  if (etag === undefined || token === undefined) return { ...representation, unmerged: 'too_large' };
  const merged = (await waitFor('reconciler', Promise.resolve(reconcile(key, parts)))) ?? 'threw';
  if (typeof merged === 'string') return { ...representation, unmerged: merged };
  return {
    ...representation,
    status: 200,
    parts: [{ ...merged, etag }],
    mayDifferUnderEtag: true,
  };
}

export function isNotFound(result: ObjectResult): boolean {
  return result.kind === 'representation' && result.representation.status === 404;
}
