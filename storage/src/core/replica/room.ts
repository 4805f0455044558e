import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { stateOf } from '../store/row.ts';
import type { SpaceUse, Store } from '../store/store.ts';
import { rowHasIntent } from '../transactions/intent-rows.ts';
import type { AtomicMessage } from './atomic-requests.ts';
import type { JointMessage } from './joint-requests.ts';
import { isRow, type Replicas } from './replicas.ts';

type Write = MessageOf<'lead'> | MessageOf<'merge'> | AtomicMessage;

/** About the most that a tombstone, or a claim on an atomic key, adds to a row. */
const MARK_BYTES = 256;

/** Returns whether the store has room for a coordinator's write. A full node takes no hints. */
export function hasRoomForWrite(store: Store, replicas: Replicas, write: Write | JointMessage): boolean {
  if (store.hasRoomFor('values')) return true;
  if (write.kind === 'proposeAll') return false;
  // The applied states are smaller than the lead's intents.
  if (write.kind === 'voteAll') return write.verdict === 'committed' || store.hasRoomFor('copies');
  const { at, isWriteReplica } = replicas.place(write.key);
  if (!isWriteReplica) return false;
  const row = replicas.find('rows', at);
  const use = useOf(write, isRow(row) ? row.state.length : 0);
  if (store.hasRoomFor(use)) return true;
  // Until its intent is settled, a key cannot even be deleted. That may take a commit, which makes the row larger.
  if (use !== 'values' && isRow(row) && rowHasIntent(write.key, row)) return true;
  // Tombstones have used up their share, but this one frees more than it takes.
  return (
    use === 'deletes' && isRow(row) && stateOf(row).siblings.some(({ body }) => body.length >= MARK_BYTES)
  );
}

function useOf(write: Write, rowBytes: number): SpaceUse {
  if (write.kind === 'lead') return write.deleted ? 'deletes' : 'values';
  if (write.kind === 'merge')
    return decodeState(write.state).siblings.every(({ deleted }) => deleted) ? 'deletes' : 'copies';
  // Settling begins with a get, which must copy an intent that only the lead had room for.
  if (write.kind === 'vote' && write.isStep !== true && rowHasIntent(write.key, write)) return 'deletes';
  if (write.kind === 'vote') return write.state.length <= rowBytes + MARK_BYTES ? 'deletes' : 'copies';
  // A get deletes an atomic value that has expired.
  return write.action === 'delete' || write.action === 'get' ? 'deletes' : 'values';
}
