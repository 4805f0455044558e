// @rule 65

import { stateOfOnly } from '@circlet/shared/causality/key-state.ts';
import { atomicSibling, GENERATION, liveValue } from '@circlet/shared/testing/atomic.ts';
import { flipped } from '@circlet/shared/testing/corruption.ts';
import { expect, it, vi } from 'vitest';
import { DIGEST_KEY, KEY } from '../../../testing/one-key.ts';
import { LOCAL } from '../../../testing/rows.ts';
import { locate } from '../hints/hint-ledger.ts';
import type { Replicas } from '../replica/replicas.ts';
import { stateFields } from '../store/row.ts';
import { dropLosers } from './intent-rows.ts';

const loser = atomicSibling(liveValue('lost'));
const winner = atomicSibling(liveValue('won'), { node: 'b', round: 2 });

it.each([
  ['removes a loser', winner.body, [1, 0]],
  [
    'hands a row to the repair if a flipped bit makes its chosen value look like a loser',
    flipped(winner.body, 1),
    [0, 1],
  ],
])('the sweep of intents %s', (_, body, calls) => {
  const [storeMerged, foundCorrupt] = [vi.fn<() => void>(), vi.fn<() => void>()];
  const minter = () => ({ node: 'x', boot: 'y', digestKey: DIGEST_KEY, serial: 0, monoMs: 0, epoch: 1 });
  const replicas = {
    ring: { topology: { generation: GENERATION } },
    minter,
    storeMerged,
    rows: { foundCorrupt },
  };
  const row = { ...LOCAL, ...stateFields(DIGEST_KEY, stateOfOnly([loser, { ...winner, body }]), new Set()) };
  dropLosers(
    { now: { monoMs: 0, wallMs: 0 }, effects: [] },
    replicas as unknown as Replicas,
    locate(KEY),
    row,
  );
  expect([storeMerged, foundCorrupt].map(({ mock }) => mock.calls.length)).toEqual(calls);
});
