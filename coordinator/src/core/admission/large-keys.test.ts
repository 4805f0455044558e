import { expect, it } from 'vitest';
import { LargeKeys } from './large-keys.ts';

const MIB = 1024 * 1024;
const keyOf = (n: number) => Buffer.from(`key ${n}`);

it('the sizes of only the latest 4,096 large keys are kept', () => {
  const keys = new LargeKeys();
  for (let n = 0; n <= 4_096; n++) keys.learn(keyOf(n), MIB + n);
  expect([0, 1, 4_096].map((n) => keys.bytesOf(keyOf(n)))).toEqual([undefined, MIB + 1, MIB + 4_096]);
});
