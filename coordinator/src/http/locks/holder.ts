import { LOCKS_PREFIX } from '@circlet/shared/api/codes.ts';
import type { LockHolderBody } from '@circlet/shared/api/locks.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { etagOfTag } from '../../core/atomic/etag.ts';
import { holderOf, phaseOf } from '../../core/locks/ownership.ts';
import { encodeBody } from '../../core/request/body.ts';
import type { AtomicService } from '../../service/atomic-service.ts';
import type { Problem } from '../../service/problems.ts';
import { digest8 } from '../../service/write-id.ts';
import { filterReports } from '../kv/explained.ts';
import { etagHeaders } from '../kv/value-headers.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { isUnmodified, readConditions } from '../parse/preconditions.ts';
import { lockWaitSeconds } from '../parse/quorum-params.ts';
import type { HandlerResult } from '../problem-response.ts';
import { jsonReply, NO_STORE } from '../reply.ts';
import type { HttpRequest } from '../request.ts';

/** Handles `GET /v1/locks/{bucket}/{key}` with a linearizable read of the lock's key. */
export async function getHolder(service: AtomicService, request: HttpRequest): Promise<HandlerResult> {
  const name = keyInPath(request.path, LOCKS_PREFIX);
  request.principal.authorize('read', bucketOf(name));
  // This validates the query for `withWait`.
  lockWaitSeconds(request.query);
  const conditions = readConditions(request);
  const read = await service.get({ client: request, key: atomicKeyOf(name), timeoutMs: TIMEOUT_MS_DEFAULT });
  if (read.kind === 'failed') return { problem: filterReports(request, name, read.problem), headers: {} };
  if (read.kind === 'absent') return { problem: NO_HOLDER, headers: {} };
  const { part } = read;
  const key = phaseOf(
    { ...part, body: encodeBody(part), revision: BigInt(part.revision), expiresAtMs: part.expiresAtMs },
    0,
  );
  const holder: LockHolderBody | undefined = holderOf(key);
  if (holder === undefined) return { problem: key.kind === 'foreign' ? OTHER_DATA : NO_HOLDER, headers: {} };
  // The key's own tag changes with every renewal, which is no news to a follower.
  const etag = etagOfTag(digest8(holder.token, holder.value));
  const headers = { ...etagHeaders(etag), ...NO_STORE };
  if (conditions !== undefined && isUnmodified(conditions, etag)) return { status: 304, headers, body: null };
  return jsonReply(200, holder, headers);
}

const NO_HOLDER: Problem = { code: 'not_found', reason: 'no_holder', detail: 'Nobody holds this lock.' };

const OTHER_DATA: Problem = {
  code: 'wrong_type',
  reason: 'not_a_lock',
  detail: 'The atomic key of this name holds other data than a lock.',
};
