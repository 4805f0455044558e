import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Sibling } from './key-state.ts';
import { singleAttemptMask, idsInMask } from './single-attempt-mask.ts';

const siblingOf = (i: number): Sibling => ({
  writeId: String(i).padStart(16, '.'),
  dots: [],
  deleted: false,
  writtenAtMs: 0,
  check: 0,
  body: new Uint8Array(0),
});

it('a single-attempt mask marks exactly the siblings that it was built for', async () => {
  await fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 200 }), (marks) => {
      const siblings = marks.map((_, i) => siblingOf(i));
      const singleAttempt = siblings.filter((_, i) => marks[i]).map(({ writeId }) => writeId);
      const mask = singleAttemptMask({ siblings }, new Set(singleAttempt));
      expect(idsInMask({ siblings }, mask)).toEqual(singleAttempt);
      expect(mask.endsWith('\0')).toBe(false);
    }),
  );
});
