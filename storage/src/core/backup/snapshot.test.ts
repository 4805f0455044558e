import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { LOCAL, stateOfBytes } from '../../../testing/rows.ts';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow, encodeRow, stampOf, stateFields } from '../store/row.ts';
import { decodePiece, piecesOf, startOf } from './pieces.ts';
import { SAVED_BYTES_MAX, Snapshot } from './snapshot.ts';

const range = (length: number) => Array.from({ length }, (_, i) => i);

/** A store in which key i has the stamp i + 1, with a snapshot, and a copier that scans one row at each turn. */
function copying(count: number, { bytes = 10, lastStamp = count, local = {} } = {}) {
  const store = new MemoryStore('0'.repeat(32));
  const row = { ...stateFields(DIGEST_KEY, stateOfBytes(bytes), new Set()), ...LOCAL, ...local };
  const at = (i: number) => locate(atomicKey(Buffer.from('b'), Buffer.from(`${i}`)));
  store.begin();
  for (const i of range(count)) store.put('rows', at(i), encodeRow(row, i + 1));
  let stamp = lastStamp;
  const snapshot = new Snapshot(stamp, 0, startOf(store));
  const pieces = piecesOf(store, () => ({ rows: 1, bytes }), snapshot);
  const copied: { key: string; stamp: number }[] = [];
  const turn = (): boolean => {
    const { value: piece } = pieces.next();
    if (piece === undefined) return false;
    for (const { key, value } of decodePiece(piece.encoded).entries)
      copied.push({ key: latin1(key), stamp: stampOf(decodeRow(value)) });
    return piece.isLastOfSlice || turn();
  };
  return {
    snapshot,
    turn,
    change(i: number, isDeleted = false) {
      const before = store.get('rows', at(i));
      if (isDeleted) store.delete('rows', at(i));
      else store.put('rows', at(i), encodeRow(row, ++stamp));
      snapshot.onChanged(at(i), before.kind === 'found' ? decodeRow(before.value) : undefined, stamp);
    },
    finish() {
      while (turn());
      return {
        keys: new Set(copied.map(({ key }) => key)).size,
        stamps: new Set(copied.map((each) => each.stamp)),
      };
    },
  };
}

const untouched = (count: number) => ({ keys: count, stamps: new Set(range(count).map((i) => i + 1)) });

// @rule 56
it('a copy has the rows of its snapshot, although they are overwritten, deleted and created meanwhile', () => {
  const copy = copying(50);
  for (const i of range(300)) {
    copy.change((i * 7) % 71, i % 5 === 0);
    if (i % 6 === 0) copy.turn();
  }
  expect(copy.finish()).toEqual(untouched(50));
  expect(copy.snapshot.state).toBe('whole');
});

it('a copy has the old rows whose stamps the disk issues again', () => {
  const copy = copying(50, { lastStamp: 0 });
  for (const i of range(40)) copy.change(i % 4);
  expect(copy.finish()).toEqual(untouched(50));
});

it('a snapshot has gaps if a row is suspect, whether it is saved or scanned', () => {
  const local = { suspectSince: { boot: 'A'.repeat(11), monoMs: 0 } };
  const [saved, scanned] = [copying(1, { local }), copying(1, { local })];
  saved.change(0);
  scanned.finish();
  expect([saved.snapshot.state, scanned.snapshot.state]).toEqual(['gaps', 'gaps']);
});

const LARGE = 256 * 1024;
const MORE_THAN_FIT = SAVED_BYTES_MAX / LARGE + 20;

it('a snapshot outlasts more changes than fit its memory, while the location takes them', () => {
  const copy = copying(MORE_THAN_FIT, { bytes: LARGE });
  for (const i of range(MORE_THAN_FIT)) {
    copy.change(i);
    if (i % 100 === 0) copy.turn();
  }
  expect(copy.finish()).toEqual(untouched(MORE_THAN_FIT));
});

it('a snapshot is given up while the location stalls, and the copy still has every key', () => {
  const copy = copying(MORE_THAN_FIT, { bytes: LARGE });
  for (const i of range(MORE_THAN_FIT)) copy.change(i);
  expect(copy.snapshot.savedRows * LARGE).toBeLessThanOrEqual(SAVED_BYTES_MAX);
  expect(copy.snapshot.state).toBeUndefined();
  expect(copy.finish().keys).toBe(MORE_THAN_FIT);
});
