import type { Marker } from '@circlet/shared/causality/context.ts';
import type { Condition } from '../../core/client.ts';
import { invalidParameter } from '../problems.ts';
import { keyedWriteId } from '../write-id.ts';
import type { ObjectWrite } from './contract.ts';

/** A tombstone's body is empty. */
export const NO_BODY = new Uint8Array(0);

/** Returns what all attempts at a write share, or undefined if it has no Idempotency-Key. */
export function markerOf(write: ObjectWrite): Marker | undefined {
  const {
    principal,
    key,
    method,
    body = NO_BODY,
    ttlSeconds,
    keepsTtl,
    replaces,
    condition,
    idempotency,
  } = write;
  if (idempotency === undefined) return undefined;
  const etags = condition?.kind === 'matches' ? condition.etags : undefined;
  const context = write.clientContext?.token;
  const writeId = keyedWriteId({
    principal,
    key,
    method,
    idempotency,
    body,
    ttlSeconds,
    keepsTtl,
    replaces,
    context,
    etags,
  });
  return { writeId, isSequenced: idempotency.sequence !== undefined };
}

/**
 * Rejects a retryable write that would replace whatever is stored. All attempts of a write must have the same
 * context (rule 1), but this one would read a new context each time. A retry would then replace writes
 * acknowledged since the first attempt, and two such writes, each retried on the other's side of a partition,
 * would replace each other.
 */
export function checkRetryable({
  method,
  condition,
  idempotency,
  clientContext,
  replaces,
}: ObjectWrite): void {
  if (replaces === true) return;
  const replacesAnything = condition === undefined ? method === 'DELETE' : matchesAnything(condition);
  if (!replacesAnything || idempotency === undefined || clientContext !== undefined) return;
  throw invalidParameter(
    'circlet_context',
    'With an Idempotency-Key, a DELETE or a PUT with "If-Match: *" also needs a Circlet-Context. Read the key and send its context. If the read returns no context, there is nothing to replace.',
  );
}

function matchesAnything(condition: Condition): boolean {
  return condition.kind === 'matches' && condition.etags.includes('*');
}
