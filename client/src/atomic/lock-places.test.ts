import { expect, it } from 'vitest';
import { LockPlaces } from './lock-places.ts';

it('a waiter whose place was forgotten while it waited for its turn writes nothing', async () => {
  const places = new LockPlaces();
  const written: string[][] = [];
  const write = async (batch: ReadonlyMap<string, number>) => written.push([...batch.keys()]) > 0;
  const kept = places.keep('waiter', 15, undefined, write);
  places.forget('waiter');
  await kept;
  expect(written).toEqual([]);
  await places.keep('waiter', 15, undefined, write);
  expect(written).toEqual([['waiter']]);
});
