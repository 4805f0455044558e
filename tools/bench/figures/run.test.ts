import { expect, it } from 'vitest';
import { resumed } from './run.ts';

const machine = { cpu: 'Xeon', cores: 2, memoryGiB: 24, node: '26.0.0', nats: '2.9.0', etcd: '3.4.0' };
const setup = { version: '0.5.0', commit: 'later', machine };
const saved = { ...setup, commit: 'earlier', sections: { scaling: { puts: [1] } } };

it('a run resumes at a later commit that has the same servers', () => {
  expect(resumed(saved, setup, () => true)).toEqual(saved);
});

it.each([
  ['other code', setup, false],
  ['another version', { ...setup, version: '0.6.0' }, true],
  ['another machine', { ...setup, machine: { ...machine, cores: 4 } }, true],
])('a run starts anew with %s', (_, now, isSameCode) => {
  expect(resumed(saved, now, () => isSameCode)).toEqual({ ...now, sections: {} });
});
