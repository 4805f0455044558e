import { expect, it } from 'vitest';
import { isCurrent } from './run.ts';

const machine = { cpu: 'Xeon', cores: 2, memoryGiB: 24, node: '26.0.0', nats: '2.9.0', etcd: '3.4.0' };
const setup = { version: '0.5.0', commit: 'later', machine };
const saved = { ...setup, commit: 'earlier' };

it('a section is current at a later commit that has the same servers', () => {
  expect(isCurrent(saved, setup, () => true)).toBe(true);
});

it.each([
  ['other code', setup, false],
  ['another version', { ...setup, version: '0.6.0' }, true],
  ['another machine', { ...setup, machine: { ...machine, cores: 4 } }, true],
])('a section is measured again with %s', (_, now, isSameCode) => {
  expect(isCurrent(saved, now, () => isSameCode)).toBe(false);
});
