import { expiryOf } from '@circlet/shared/causality/expiry.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { keyAfter, type List, type ListedName } from '@circlet/shared/protocol/listing.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/replica.ts';
import { isRow, type Replicas } from './replicas.ts';
import { stateOf } from '../store/row.ts';
import type { Store } from '../store/store.ts';

/**
 * Builds the reply to a `list` request: this owner's keys in a range, in byte order. Rows are stored in ring
 * order, so the keys come from the store's key index. An index entry whose row is gone is skipped.
 */
export function listKeys(
  store: Store,
  replicas: Replicas,
  vnodes: number,
  { id, from, end, vnodes: wanted, withDeleted }: List,
): MessageOf<'listReply'> {
  const found = store.scanKeys(from, end, NAMES_MAX);
  const generation = replicas.ring?.topology.generation ?? '';
  const names: ListedName[] = [];
  let bytes = 0;
  for (const { key, prefix } of found) {
    const { vnode } = rangeOf(prefix, 0, vnodes);
    if (((wanted[vnode >> 3] ?? 0) & (1 << (vnode & 7))) === 0) continue;
    const row = replicas.find('rows', { prefix, key });
    if (row === undefined) continue;
    const name =
      isRow(row) && row.suspectSince === undefined ? toListEntry(key, row, generation) : unsure(key);
    if (withDeleted || name.isLive !== 'no') names.push(name);
    if (isRow(row)) bytes += row.state.length;
    if (bytes >= BYTES_MAX) return { kind: 'listReply', id, names, reached: keyAfter(key) };
  }
  const last = found.at(-1);
  const reached = last === undefined || found.length < NAMES_MAX ? end : keyAfter(last.key);
  return { kind: 'listReply', id, names, reached };
}

function toListEntry(key: Uint8Array, row: Parameters<typeof stateOf>[0], generation: string): ListedName {
  const state = stateOf(row);
  if (isAtomicKey(key)) return toAtomicEntry(key, row.digest, state, generation);
  const [first, ...others] = state.siblings;
  const { digest } = row;
  if (first === undefined || liveSiblings(state).length === 0)
    return { key, digest, isLive: 'no', expiresAtMs: 0 };
  const expiresAtMs = expiryOf(first) ?? 0;
  return { key, digest, isLive: others.length === 0 ? 'yes' : 'unsure', expiresAtMs };
}

function toAtomicEntry(key: Uint8Array, digest: string, state: KeyState, generation: string): ListedName {
  try {
    const register = registerOf(state, generation);
    if (hasPendingClaim(register)) return unsure(key);
    const { content } = valueOf(register);
    return {
      key,
      digest,
      isLive: content === undefined ? 'no' : 'yes',
      expiresAtMs: content?.expiresAtMs ?? 0,
    };
  } catch (error) {
    // One unreadable row must not fail the page. The read that follows reports it.
    if (error instanceof DecodeError) return unsure(key);
    throw error;
  }
}

const unsure = (key: Uint8Array): ListedName => ({
  key,
  digest: NO_DIGEST,
  isLive: 'unsure',
  expiresAtMs: 0,
});

/** Bounds the time on the thread that serves requests to between 0.5 and 1 ms. */
const NAMES_MAX = 100;
/** Each row is loaded in full, and a hundred rows can take 800 MiB. */
const BYTES_MAX = 4 * 1024 * 1024;
