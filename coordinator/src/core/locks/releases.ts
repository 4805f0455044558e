import {
  decodeReceipt,
  FINGERPRINT_BYTES,
  RECEIPT_BYTES,
  WRITER_BYTES,
} from '@circlet/shared/atomic/receipts.ts';
import { equalBytes, fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import type { AtomicAction, AtomicValue, AtomicWritten, RequestIdentity } from '../atomic/contract.ts';
import type { LockResult } from './contract.ts';

/**
 * The response to a release can be lost, and a proxy then repeats the request unseen. So the write that ends an ownership
 * leaves a receipt with a hash of its holder, from which any coordinator answers the repeat (rule 47).
 *
 * Every write of a key copies all its receipts, and a busy lock changes hands hundreds of times a second. Releases therefore
 * share this many numbered writers, and the newest takes the place of the oldest.
 */
export const RELEASES_MAX = 128;
/** The clients give up a release within 15 s, and proxies commonly wait for a minute. */
const REPEAT_MS = 60_000;

const WRITER_PREFIX = 'release';
/** A writer's last byte is its slot. */
const SLOT_AT = WRITER_BYTES - 1;

/** Returns the identity for the write that releases this holder's lock. `receipts` are those of the value that it replaces. */
export function releaseIdentity(receipts: Uint8Array, holder: string): RequestIdentity {
  const offsets = offsetsOfReleases(receipts);
  const isTaken = new Uint8Array(RELEASES_MAX);
  for (const at of offsets) isTaken[receipts[at + SLOT_AT] as number] = 1;
  const slot = isTaken.indexOf(0);
  const replaced = slot < 0 ? decodeReceipt(receipts, offsets[0]) : undefined;
  const writer = replaced?.writer ?? WRITER_PREFIX + String.fromCodePoint(slot);
  const sequence = (replaced?.sequence ?? 0) + 1;
  return { writer, sequence, fingerprint: fingerprintOf(holder), retryForMs: REPEAT_MS };
}

/** Answers the release of a holder that the key no longer has. */
export function resultOfLateRelease(receipts: Uint8Array, holder: string): LockResult {
  const releases = offsetsOfReleases(receipts).map((at) => decodeReceipt(receipts, at));
  const own = fingerprintOf(holder);
  if (releases.some(({ fingerprint, refusal }) => fingerprint === own && refusal === undefined))
    return { kind: 'ended' };
  // While all writers are in use, a later release may have replaced this holder's receipt.
  return { kind: 'lost', isFinal: releases.length < RELEASES_MAX };
}

/**
 * Two attempts at a release can have one identity, but each chooses the next holder. The receipt of the one must not pass for
 * the grant that the other has proposed, or the lock would have two owners.
 */
export function isOfAnotherAttempt(
  action: AtomicAction,
  { isRepeat }: AtomicWritten,
  after: AtomicValue | undefined,
): boolean {
  if (!isRepeat || action.kind !== 'put' || action.identity === undefined) return false;
  return after === undefined || !equalBytes(after.body, action.body);
}

/** Oldest first. It decodes nothing, because every handover of a busy lock passes over all receipts. */
function offsetsOfReleases(receipts: Uint8Array): number[] {
  const offsets = [];
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES) if (isRelease(receipts, at)) offsets.push(at);
  return offsets;
}

function isRelease(receipts: Uint8Array, at: number): boolean {
  for (let i = 0; i < SLOT_AT; i++) if (receipts[at + i] !== WRITER_PREFIX.charCodeAt(i)) return false;
  return true;
}

function fingerprintOf(holder: string): string {
  const bytes = new Uint8Array(FINGERPRINT_BYTES);
  new DataView(bytes.buffer).setUint32(0, crc32(fromLatin1(holder)));
  return latin1(bytes);
}
