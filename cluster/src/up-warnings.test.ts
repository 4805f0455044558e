import { expect, it } from 'vitest';
import { storagePlan } from './layout.ts';
import { environmentWarnings, shapeWarnings } from './up-warnings.ts';

const pods = (count: number) =>
  Array.from({ length: count }, (_, i) => ({ name: `storage-${i}`, zone: 'zone-0' }));

/** Returns the warnings for a cluster that was founded with four pods, N=3 and 256 vnodes. */
function warningsOf(flags: Readonly<Record<string, number>>) {
  const defaults = { storage: 3, coordinators: 1, nats: 1, zones: 1, port: 1, replicas: 3, vnodes: 256 };
  const shape = { dataDir: '/d', ...defaults, ...flags };
  const storage = pods(shape.storage).map((pod) => storagePlan('/d', pod, 0));
  const founded = { replicas: 3, vnodes: 256, members: pods(4) };
  return shapeWarnings({ shape, storage, added: [] }, founded, (flag) => flag in flags);
}

it.each([
  [{ storage: 4, replicas: 3 }, []],
  [{}, [/--storage 3 does not start these members.*: storage-3\.$/]],
  [{ storage: 5 }, [/--storage 5 starts nodes that are not members.*: storage-4\.$/]],
  [
    { storage: 4, vnodes: 64, zones: 2 },
    [/--vnodes 64 is ignored.* has 256/, /--zones 2 is ignored.* has 1/],
  ],
])('"cluster up" with %j on the data of four pods warns of what differs', (flags, patterns) => {
  expect(warningsOf(flags)).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)));
});

it('"cluster up" warns of a variable that it overrides, and not of one that reaches the pods', () => {
  expect(environmentWarnings({ CIRCLET_CLUSTER: 'shop', CIRCLET_CACHE_KIB: '2048' })).toEqual([
    expect.stringContaining('CIRCLET_CLUSTER is ignored'),
  ]);
});
