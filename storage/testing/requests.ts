import { emptyContext } from '@circlet/shared/causality/context.ts';
import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '../src/core/hints/hint-ledger.ts';
import { type Copy, copyOf, leadOf, put, Replica } from './one-key.ts';
import { type Net, type Pod, fresh, readyNet, ring } from './pods.ts';
import { keysOwnedBy, topologyOf } from './ring.ts';
import { decodeRow, stateOf } from '../src/core/store/row.ts';

/** A coordinator's requests to a cluster of five nodes with three replicas of every key. */
export const FIVE = topologyOf(['a', 'b', 'c', 'd', 'e']);
const NO_KEY = new Uint8Array(0);
/** Keys owned by A, B and C, so that D and E are fallbacks. */
export const [KEY = NO_KEY, OTHER = NO_KEY] = keysOwnedBy(ring(FIVE), ['a', 'b', 'c'], 2);

export function five(): { readonly net: Net; readonly a: Pod; readonly e: Pod } {
  const net = readyNet(FIVE);
  return { net, a: net.pod('a'), e: net.pod('e') };
}

type Fields<K extends 'lead' | 'merge' | 'read'> = Partial<MessageOf<K>>;

export function lead(net: Net, copy: Copy, more: Fields<'lead'> = {}): MessageOf<'lead'> {
  const { id: _, deadlineMs: __, ...rest } = leadOf(copy, more.context ?? emptyContext, { key: KEY });
  return { kind: 'lead', ...fresh(net), ...rest, ...more };
}

export function merge(net: Net, state: KeyState, more: Fields<'merge'> = {}): MessageOf<'merge'> {
  const fields = {
    key: KEY,
    hintSlots: 0,
    singleAttempt: [],
    clearsSuspect: false,
    requires: [],
    state: encodeState(state),
  };
  return { kind: 'merge', ...fresh(net), ...fields, ...more };
}

export function read(net: Net, more: Fields<'read'> = {}): MessageOf<'read'> {
  return { kind: 'read', ...fresh(net), key: KEY, want: 'state', ...more };
}

/** Returns the state of another replica after these writes. */
export function elsewhere(...numbers: readonly number[]): KeyState {
  const other = new Replica('b');
  for (const n of numbers) put(other, copyOf(n));
  return other.state;
}

/** Returns a valid lead, merge and read request. */
export function each(
  net: Net,
  more: object = {},
): readonly [MessageOf<'lead'>, MessageOf<'merge'>, MessageOf<'read'>] {
  return [lead(net, copyOf(1), more), merge(net, elsewhere(1), more), read(net, more)];
}

export function refusals(responses: readonly Message[]): readonly string[] {
  return responses.flatMap((response) => (response.kind === 'refused' ? [response.reason] : []));
}

export function isUntouched(pod: Pod): boolean {
  return pod.store.count('rows') === 0 && pod.store.count('hints') === 0;
}

export function stored(pod: Pod, key: FullKey = KEY, table: 'rows' | 'hints' = 'rows'): KeyState {
  const found = pod.store.get(table, locate(key));
  return found.kind === 'found' ? stateOf(decodeRow(found.value)) : emptyState;
}
