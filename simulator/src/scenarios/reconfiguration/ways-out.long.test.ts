// @rule 10, 38, 45

import { expect, it } from 'vitest';
import { SITUATIONS, tryEveryRequest } from './ways-out.ts';

it.each(SITUATIONS)(
  'every change has a way out during $during, $phase, with $who $trouble',
  async (situation) => {
    expect(await tryEveryRequest(situation)).toEqual([]);
  },
);
