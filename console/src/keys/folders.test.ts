import { expect, it } from 'vitest';
import { delimiterOf, partsOf } from './folders.ts';

it.each([
  [['user:1', 'user:2/a', 'a/b'], '', ':'],
  [['a/b:c', 'x:y'], '', '/'],
  [['eu/user:1', 'eu/user:2'], 'eu/', ':'],
  [['eu/alice'], 'eu/', undefined],
])('the keys %j below the prefix %j have the delimiter %j', (keys, prefix, delimiter) => {
  expect(delimiterOf(keys, prefix)).toBe(delimiter);
});

it.each([
  ['', ['eu/', 'user:', 'al']],
  ['/', ['eu/', 'user:al']],
  ['none', ['eu/user:al']],
])('with the folders %j, a prefix has the parts %j', (folders, parts) => {
  expect(partsOf('eu/user:al', folders)).toEqual(parts);
});
