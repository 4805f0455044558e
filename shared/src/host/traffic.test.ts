import { expect, it } from 'vitest';
import { Traffic } from './traffic.ts';

// Each letter is a zone: of the coordinator, of its NATS server, of the node's NATS server, and of the node.
it.each([
  ['aaaa', 0],
  ['aabb', 1],
  ['aaab', 1],
  ['abbb', 1],
  ['aaba', 2],
  ['abaa', 2],
  ['abca', 3],
])('a request and its reply on the way %s each count %i times between zones', (way, crossings) => {
  const isFar = () => way[1] !== way[2];
  const coordinator = new Traffic({ role: 'coordinator', isServerFar: () => way[0] !== way[1], isFar });
  const node = new Traffic({ role: 'storage', isServerFar: () => way[2] !== way[3], isFar });
  coordinator.addFrame({ role: 'storage', name: 's' }, 1, 'sent');
  node.addFrame({ role: 'coordinator', name: 'c' }, 1, 'received');
  node.addFrame({ role: 'coordinator', name: 'c' }, 10, 'sent');
  coordinator.addFrame({ role: 'storage', name: 's' }, 10, 'received');
  expect(coordinator.crossZoneBytes + node.crossZoneBytes).toBe(11 * crossings);
});
