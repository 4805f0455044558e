import { expect, it } from 'vitest';
import { effectOnTokens } from './tokens.ts';

const token = (name: string, digit: string) => ({
  name,
  sha256: digit.repeat(64),
  grants: [{ buckets: ['carts'], may: ['read'] }],
});
const file = (...tokens: object[]) => JSON.stringify({ tokens });

it('the effect of an access file names the tokens that it adds, removes and changes', () => {
  const before = file(token('kept', '1'), token('old', '2'), token('rotated', '3'));
  const after = file(token('kept', '1'), token('new', '4'), token('rotated', '5'));
  expect(effectOnTokens(before, after)).toBe('add new and remove old and change rotated');
});

it.each(['', '{', '{"tokens": 1}'])('a valid access file can replace the invalid one %j', (invalid) => {
  expect(effectOnTokens(invalid, file(token('shop', '1')))).toBe('add shop');
});
