import { randomUUID } from 'node:crypto';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from 'circlet/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { addEvent, pageOf } from './newest-first.ts';

const circlet = connect({ url: (await clusterForFile()).url });
const DAY_MS = 86_400_000;

/** Adds an event for each age. The test cluster has its own clock, so none of them expires. */
async function eventsOfAges(...days: readonly number[]) {
  const [events, now] = [circlet.atomic<number>(randomUUID()), Date.now()];
  const ids: string[] = [];
  onTestFinished(() => void vi.useRealTimers());
  for (const age of days) {
    vi.setSystemTime(now - age * DAY_MS);
    ids.push(await addEvent(events, 'acme', age));
  }
  vi.useRealTimers();
  return { events, ids };
}

it.each([undefined, ''])(
  "pages that begin at %j have each of a tenant's events once, newest first",
  async (first) => {
    const { events } = await eventsOfAges(3, 1, 4, 2);
    await addEvent(events, 'acme/other', -1);
    const one = await pageOf(events, 'acme', first, 2);
    await addEvent(events, 'acme', 0);
    const two = await pageOf(events, 'acme', one.next, 2);
    expect([one, two].map(({ items }) => items.map(({ event }) => event))).toEqual([
      [1, 2],
      [3, 4],
    ]);
    expect(two.next).toBeUndefined();
  },
);

it('no page reaches the keys that are older than a week, even if it begins among them', async () => {
  const { events, ids } = await eventsOfAges(8, 9, 6);
  expect((await pageOf(events, 'acme')).items).toEqual([{ id: ids[2], event: 6 }]);
  expect(await pageOf(events, 'acme', ids[0])).toEqual({ items: [], next: undefined });
});
