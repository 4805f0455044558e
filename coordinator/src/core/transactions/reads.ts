import { hasExpired, type RegisterValue } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { isOnPrimary } from '@circlet/shared/transaction/intent.ts';
import { SNAPSHOT_BYTES_MAX } from '@circlet/shared/transaction/limits.ts';
import { dropped, resolved } from '@circlet/shared/transaction/resolve.ts';
import { clockFor } from '../atomic/expiry-clock.ts';
import { liveValue, type RegisterRead, type Unavailable } from '../atomic/results.ts';
import { contended } from '../client.ts';
import type { SnapshotResult, TransactionFailed, TransactionResult } from './contract.ts';
import type { TransactionEnv } from './env.ts';
import type { Flow } from './flows.ts';
import { type Caller, lastStartOf } from './registers.ts';

/** Each pass is compared with the one before, so four allow three tries. */
const PASSES_MAX = 4;

/** Returns what a key holds, whether or not it has an intent. `first` is a read that the caller has already made. */
export function* get(
  env: TransactionEnv,
  caller: Caller,
  key: FullKey,
  first?: RegisterRead,
): Flow<RegisterRead | Unavailable> {
  const read = first ?? (yield* env.registers.read(caller, key));
  if (read.kind === 'failed' || read.value.intent === undefined) return read;
  const result = yield* throughIntent(env, caller, key, read);
  if (result.kind === 'failed' || !hasExpired(result.value, clockFor(env.ring(), caller.atMs))) return result;
  // Expiry is a write (rule 30), so it waits for the intent like any other.
  const waited = yield* env.flows.until(lastStartOf(caller), env.settler.waitFor(key, read.value.intent, 0));
  if (waited === 'late') return { kind: 'failed', failure: contended(undefined) };
  return waited ?? (yield* get(env, caller, key));
}

/** Chooses between the old and the new value, in at most two more reads (rule 51). */
function* throughIntent(
  { registers }: TransactionEnv,
  caller: Caller,
  key: FullKey,
  read: RegisterRead,
): Flow<RegisterRead | Unavailable> {
  const { intent } = read.value;
  if (intent?.write === undefined) return { ...read, value: dropped(read.value) };
  const primary = isOnPrimary(intent) ? read : yield* registers.read(caller, intent.primary);
  if (primary.kind === 'failed') return primary;
  if (primary.value.intent?.id === intent.id) return { ...read, value: resolved(read.value, primary.value) };
  // The transaction is over. If its intent is still there, it was aborted. Any other intent was prepared during this get,
  // on what the key held at that moment.
  const again = yield* registers.read(caller, key);
  return again.kind === 'failed' ? again : { ...again, value: dropped(again.value) };
}

/**
 * Gets all keys until two passes agree (rule 52), and returns the result for their values. A result that fails does so
 * because of one value, or of their size, and needs no second pass. Returns undefined if the keys keep changing.
 */
export function* readUnchanged<Result extends SnapshotResult | TransactionResult>(
  env: TransactionEnv,
  caller: Caller,
  keys: readonly FullKey[],
  resultOf: (values: readonly RegisterValue[]) => Result,
): Flow<Result | TransactionFailed | undefined> {
  let before: { readonly epoch: number; readonly versions: string } | undefined;
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const { epoch } = env.ring().topology;
    const reads = yield* env.flows.all(keys.map((key) => get(env, caller, key)));
    const values: RegisterValue[] = [];
    for (const [operation, read] of reads.entries()) {
      if (read.kind === 'failed') return { ...read, operation };
      values.push(read.value);
    }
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
