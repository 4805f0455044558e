import { liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { behind, type List, type ListedName } from '@circlet/shared/protocol/listing.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/replica.ts';
import { isRow, type Replicas } from './replicas.ts';
import { stateOf } from '../store/row.ts';
import type { Store } from '../store/store.ts';

/**
 * What this owner has of a stretch of keys in the order of their bytes. Rows lie in ring order, so the store keeps their names a
 * second time; a name whose row is gone says nothing.
 */
export function tellNames(
  store: Store,
  replicas: Replicas,
  vnodes: number,
  { id, from, end, vnodes: wanted, withDead }: List,
): MessageOf<'listReply'> {
  const found = store.names(from, end, NAMES_MAX);
  const names: ListedName[] = [];
  let bytes = 0;
  for (const { key, prefix } of found) {
    const { vnode } = rangeOf(prefix, 0, vnodes);
    if (((wanted[vnode >> 3] ?? 0) & (1 << (vnode & 7))) === 0) continue;
    const row = replicas.find('rows', { prefix, key });
    if (row === undefined) continue;
    const name = isRow(row) && row.suspectSince === undefined ? nameOf(key, row) : unsure(key);
    if (withDead || name.lives !== 'no') names.push(name);
    if (isRow(row)) bytes += row.state.length;
    if (bytes >= BYTES_MAX) return { kind: 'listReply', id, names, reached: behind(key) };
  }
  const last = found.at(-1);
  const reached = last === undefined || found.length < NAMES_MAX ? end : behind(last.key);
  return { kind: 'listReply', id, names, reached };
}

function nameOf(key: Uint8Array, row: Parameters<typeof stateOf>[0]): ListedName {
  const state = stateOf(row);
  const [first, ...others] = state.siblings;
  const { digest } = row;
  if (first === undefined || liveSiblings(state).length === 0)
    return { key, digest, lives: 'no', untilMs: 0 };
  const { writtenAtMs, ttlSeconds } = first;
  const untilMs = ttlSeconds === undefined ? 0 : writtenAtMs + ttlSeconds * 1000;
  return { key, digest, lives: others.length === 0 ? 'yes' : 'unsure', untilMs };
}

const unsure = (key: Uint8Array): ListedName => ({ key, digest: NO_DIGEST, lives: 'unsure', untilMs: 0 });

/** Half a millisecond to one of the thread that answers requests. */
const NAMES_MAX = 100;
/** Each row is loaded whole, and a hundred can have 800 MiB. */
const BYTES_MAX = 4 * 1024 * 1024;
