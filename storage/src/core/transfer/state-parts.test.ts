import { expect, it } from 'vitest';
import { LOCAL } from '../../../testing/rows.ts';
import { copyOf, DIGEST_KEY, put, Replica } from '../../../testing/one-key.ts';
import { keyOf } from '../../../testing/ring.ts';
import { stateFields } from '../store/row.ts';
import { partsOfRow } from './state-parts.ts';

it('each part of a large row lists only its own single-attempt writes', () => {
  const replica = new Replica('z');
  const body = new Uint8Array(100_000).fill(1);
  for (let n = 1; n <= 12; n++) put(replica, copyOf(n, { body }));
  const ids = replica.state.siblings.map(({ writeId }) => writeId);
  const row = stateFields(DIGEST_KEY, replica.state, new Set(ids));
  const parts = partsOfRow(keyOf('k'), { ...row, ...LOCAL });
  expect(parts.length).toBeGreaterThan(1);
  expect(parts.flatMap(({ singleAttempt }) => singleAttempt)).toEqual(ids);
});
