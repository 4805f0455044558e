import { expect, it } from 'vitest';
import { configOf, Net } from '../../../testing/pods.ts';

const founders = ['a', 'b', 'c'];
const founding = configOf(...founders);
const absentFor = (net: Net, name: string) =>
  net.logs.flatMap(({ by, event, fields }) =>
    by === name && event === 'waiting_for_founders' ? [fields?.['absent']] : [],
  );

it('founders and other new nodes name the founders that are absent, once for each change', () => {
  const net = new Net();
  net.start('a', { founding, founders });
  net.start('d', { founders });
  net.run(10_000);
  net.start('c', { founding, founders });
  net.run(10_000);
  net.start('b', { founding, founders });
  net.run(10_000);
  expect(['a', 'd', 'c', 'b'].map((name) => absentFor(net, name))).toEqual([
    ['b,c', 'b'],
    ['b,c', 'b'],
    ['b'],
    [],
  ]);
});
