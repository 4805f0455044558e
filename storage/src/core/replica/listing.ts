import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { ListOrder } from '@circlet/shared/protocol/coordinator-node/list-order.ts';
import { isGone, type ListedName } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { isRow, type Replicas, type ReplicasOptions } from './replicas.ts';
import { stateOf } from '../store/row.ts';

/**
 * Builds the reply to a `list` or `browse` request: this owner's keys in a range, in order. Rows are stored in
 * ring order, so the keys come from the store's key index. An index entry whose row is gone is skipped.
 */
export function listKeys(
  { store, volume }: ReplicasOptions,
  replicas: Replicas,
  vnodes: number,
  request: MessageOf<'list'> | MessageOf<'browse'>,
): MessageOf<'listReply'> {
  const { id, vnodes: wanted, withDeleted } = request;
  const { limit, atMs } = request.kind === 'browse' ? request : { limit: NAMES_MAX, atMs: 0 };
  const order = new ListOrder(request);
  const generation = replicas.ring?.topology.generation ?? '';
  const names: ListedName[] = [];
  let reached: Uint8Array = order.first;
  let bytes = 0;
  let live = 0;
  let rows = 0;
  const readsMax = (volume?.reads() ?? 0) + DISK_READS_MAX;
  let count = order.hasFolders ? NAMES_AFTER_FOLDER : Math.min(NAMES_MAX, Math.max(1, limit));
  for (let left = NAMES_MAX; left > 0 && !order.isOver(reached);) {
    const rest = order.rest(reached);
    const stop = store.stopInKeys?.(rest.from, rest.end, order.reverse);
    const [from, end] = order.reverse ? [stop ?? rest.from, rest.end] : [rest.from, stop ?? rest.end];
    const found = store.scanKeys(from, end, count, order.reverse);
    for (const { key, prefix } of found) {
      const { vnode } = rangeOf(prefix, 0, vnodes);
      if (((wanted[vnode >> 3] ?? 0) & (1 << (vnode & 7))) === 0 || !order.isAhead(key, reached)) continue;
      const row = replicas.find('rows', { prefix, key });
      if (row === undefined) continue;
      const name =
        isRow(row) && row.suspectSince === undefined ? toListEntry(key, row, generation) : unsure(key);
      if (withDeleted || name.isLive !== 'no') names.push(name);
      const mayBeLive = !isGone(name, atMs);
      reached = mayBeLive ? order.afterLive(key) : order.after(key);
      if (mayBeLive) live++;
      if (isRow(row)) bytes += row.state.length;
      rows++;
      const isSlow = rows % DISK_READS_MAX === 0 && (volume?.reads() ?? 0) >= readsMax;
      if (isSlow || bytes >= BYTES_MAX || live >= limit) return { kind: 'listReply', id, names, reached };
    }
    const last = found[count - 1];
    const scannedTo = last === undefined ? (stop ?? order.last) : order.after(last.key);
    const hasSkipped = order.compare(reached, scannedTo) > 0;
    if (!hasSkipped) reached = scannedTo;
    if (last === undefined && !hasSkipped) break;
    left -= count;
    count = Math.min(left, hasSkipped ? NAMES_AFTER_FOLDER : 2 * count);
  }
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
    const { content, intent } = valueOf(register);
    // Only the transaction's primary knows whether this write has taken effect (rule 51).
    if (intent?.write !== undefined) return unsure(key);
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

/** Bounds the time on the thread that serves requests to between 0.5 and 1 ms, if the rows are cached. */
const NAMES_MAX = 100;
/**
 * Neighbouring keys lie on different pages, and each read from the volume blocks the thread for about a millisecond.
 * The count costs a system call and includes read-ahead, so it is taken only after as many rows.
 */
const DISK_READS_MAX = 12;
/** The first scan after a folder is short, because its first key may begin the next folder to skip. */
const NAMES_AFTER_FOLDER = 4;
/** Each row is loaded in full, and a hundred rows can take 800 MiB. */
const BYTES_MAX = 4 * 1024 * 1024;
