// @rule 65

import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY, KEY } from '../../../testing/one-key.ts';
import { fill, stateOfBytes } from '../../../testing/rows.ts';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow, stateOf } from '../store/row.ts';
import { decodePiece, piecesOf, putPiece } from './pieces.ts';

const intact = stateOfBytes(20);
const damaged = {
  ...intact,
  siblings: intact.siblings.map((each) => ({ ...each, body: each.body.with(0, 99) })),
};

/** Restores one store from the backups of several nodes. */
function restoredFrom(...states: readonly KeyState[]) {
  const restored = new MemoryStore();
  for (const state of states) {
    const source = new MemoryStore();
    fill(source, [KEY], state);
    for (const { encoded } of piecesOf(source)) putPiece(restored, DIGEST_KEY, decodePiece(encoded));
  }
  const found = restored.get('rows', locate(KEY));
  return found.kind === 'found' ? stateOf(decodeRow(found.value)).siblings : undefined;
}

it.each([
  ['a damaged value first', [damaged, intact]],
  ['a damaged value last', [intact, damaged]],
])('a restore keeps the intact copy of a value, with %s', (_, states) => {
  expect(restoredFrom(...states)).toEqual(intact.siblings);
});

it('a restore keeps a damaged value of which it has no other copy, so that the node reports it', () => {
  expect(restoredFrom(damaged)).toEqual(damaged.siblings);
});
