import { decodeState, encodeState } from '@circlet/shared/causality/state-codec.ts';
import { execute, plans, singleAttemptPlans, statesOf } from '@circlet/shared/testing/executions.ts';
import { runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { copyOf, put, Replica } from '../../../testing/one-key.ts';
import { mergeInto } from './replica.ts';

const OWNER = { hintSlots: 0, wallMs: 50 };

it('a replica stores the bytes that it received when one single-attempt write replaces another', () => {
  const [a, b] = [new Replica('a'), new Replica('b')];
  const first = put(a, copyOf(1));
  b.merge(first.delta, [first.copy.writeId]);
  const context = { ...first.returned, writes: [{ writeId: first.copy.writeId, singleAttempt: true }] };
  const encoded = encodeState(put(a, copyOf(2), context).delta);
  const part = { state: decodeState(encoded), requires: [], encoded };
  const result = mergeInto(b.before, part, [], undefined, b.minter, OWNER);
  const row = result.kind === 'merged' ? result.row : undefined;
  expect(row?.state).toBe(encoded);
  expect(row?.digest).toBe(a.row.digest);
});

it('a merge gives the same row whether or not the replica has the encoding of the incoming state', async () => {
  await fc.assert(
    fc.property(fc.oneof(plans, singleAttemptPlans), (plan) => {
      const execution = execute(plan);
      const marked = [...execution.singleAttempt];
      const replica = new Replica('z');
      for (const state of statesOf(execution).toReversed()) {
        for (const before of [replica.before, undefined, 'corrupt'] as const) {
          const merged = (more: { readonly encoded?: Uint8Array }) =>
            mergeInto(before, { state, requires: [], ...more }, marked, undefined, replica.minter, OWNER);
          expect(merged({ encoded: encodeState(state) })).toEqual(merged({}));
        }
        replica.merge(state, marked);
      }
    }),
    runs(40),
  );
});
