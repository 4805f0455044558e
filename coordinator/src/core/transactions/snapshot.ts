import { must } from '@circlet/shared/assert.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import { SNAPSHOT_BYTES_MAX } from '@circlet/shared/transaction/limits.ts';
import type { Ticket } from '../admission/admission.ts';
import { TWO_VISITS } from '../admission/costs.ts';
import { liveValue } from '../atomic/results.ts';
import type { Scope } from '../atomic/scope.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import type { SnapshotResult, TransactionResult } from './contract.ts';
import type { TransactionEnv } from './env.ts';
import { FailedAt } from './results.ts';

/** Each pass is compared with the one before, so four allow three tries. */
const PASSES_MAX = 4;

/**
 * Gets all keys until two passes agree (rule 52), and returns the result for their values. A result that fails does so
 * because of one value, or of their size, and needs no second pass. Returns undefined if the keys keep changing.
 */
export function* readUnchanged<Result extends SnapshotResult | TransactionResult>(
  env: TransactionEnv,
  scope: Scope,
  ticket: Ticket,
  keys: readonly FullKey[],
  resultOf: (values: readonly RegisterValue[]) => Result,
): Flow<Result | undefined> {
  yield* env.dispatcher.dispatch(ticket, {
    kind: 'read',
    key: must(keys[0], 'a read has a key'),
    owners: majorityOf(env.ring().topology.replicas),
    weight: TWO_VISITS * keys.length,
    following: keys.length - 1,
    timeoutMs: scope.timeoutMs,
    deadlineMs: scope.deadlineMs,
  });
  let before: { readonly epoch: number; readonly versions: string } | undefined;
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const { epoch } = env.ring().topology;
    const reads = yield* env.scheduler.all(keys.map((key) => env.keys.get(scope, key)));
    const values = reads.map((read, i) => {
      if (read instanceof Failed) throw new FailedAt(read.failure, i);
      return read.value;
    });
    const versions = values.map(versionOf).join();
    const isSameEpoch = before?.epoch === env.ring().topology.epoch;
    const isUnchanged = isSameEpoch && before?.versions === versions;
    const result = resultOf(values);
    if (isUnchanged || keys.length === 1 || result.kind === 'failed') return result;
    before = { epoch, versions };
  }
  return undefined;
}

/** Expiry and a touch keep the revision. An absent key has one too, or it could have come and gone unnoticed. */
function versionOf({ revision, content }: RegisterValue): string {
  return `${revisionNumber(revision)} ${content === undefined ? 'absent' : content.expiresAtMs}`;
}

export function snapshotOf(values: readonly RegisterValue[]): SnapshotResult {
  const bytes = values.reduce((sum, { content }) => sum + (content?.body.length ?? 0), 0);
  if (bytes > SNAPSHOT_BYTES_MAX) return { kind: 'failed', failure: { code: 'value_too_large', bytes } };
  return { kind: 'read', values: values.map(liveValue) };
}
