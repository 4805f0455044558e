import { expect, it } from 'vitest';
import { FairQueue, type Weighed } from './fair-queue.ts';

function add(queue: FairQueue<Weighed>, name: string, count: number, weight = 1) {
  const [caller = '', bucket = ''] = name;
  for (let i = 0; i < count; i++) queue.add({ tenant: { caller, bucket }, weight });
}

function serve(queue: FairQueue<Weighed>, count: number) {
  return Array.from({ length: count }, () => {
    const next = queue.next as Weighed;
    queue.serve(next);
    return next.tenant.caller + next.tenant.bucket;
  });
}

it('callers take turns, however many buckets each has, and so do the buckets of one caller', () => {
  const queue = new FairQueue();
  for (const name of ['Ax', 'Ay', 'Az', 'Bx']) add(queue, name, 10);
  expect(serve(queue, 8).join(' ')).toBe('Ax Bx Ay Bx Az Bx Ax Bx');
});

it('a turn is charged by its weight', () => {
  const queue = new FairQueue();
  add(queue, 'Ax', 10, 3);
  add(queue, 'Bx', 10);
  expect(serve(queue, 8).join(' ')).toBe('Ax Bx Bx Bx Ax Bx Bx Bx');
});

it('a stream of newcomers does not starve a heavy tenant', () => {
  const queue = new FairQueue();
  add(queue, 'Ax', 2, 5);
  const served = 'abcdefghijkl'.split('').flatMap((bucket) => {
    add(queue, `A${bucket}`, 1);
    return serve(queue, 1);
  });
  expect(served.filter((name) => name === 'Ax')).toHaveLength(2);
});

it.each([
  ['caller', 'Bx'],
  ['bucket', 'Ay'],
])('a %s with one waiter at a time pays for its turns', (_, light) => {
  const queue = new FairQueue();
  add(queue, 'Ax', 1, 5);
  add(queue, light, 10);
  serve(queue, 1);
  add(queue, 'Ax', 1, 5);
  expect(serve(queue, 10).indexOf('Ax')).toBe(6);
});

it('the charges of only the latest 64 tenants without a waiter are kept', () => {
  const queue = new FairQueue();
  const names = Array.from({ length: 65 }, (_, i) => `${String.fromCodePoint(65 + i)}x`);
  for (const name of names) add(queue, name, 1, 100);
  serve(queue, names.length);
  add(queue, 'Bx', 1);
  add(queue, 'Ax', 1);
  expect(serve(queue, 2)).toEqual(['Ax', 'Bx']);
});
