import { expect, it, onTestFinished, vi } from 'vitest';
import { failureOf, range } from '../../testing/helpers.ts';
import { type Ticket, WaitingRoom } from './waiting-room.ts';

function roomWith(calls: number, locks: number) {
  const room = new WaitingRoom();
  const tickets = range(calls).map((i) => room.enter(`${i % locks}`));
  const withSlot = () => tickets.filter((each) => room.hasSlot(each));
  const waitInVain = () => {
    for (const each of withSlot()) room.offerSlot(each);
  };
  return { room, tickets, withSlot, waitInVain };
}

it.each([
  [400, 1, 16],
  [600, 30, 62],
  [1_000, 100, 96],
])('%i calls for %i locks have %i slots, and each gets one as the others leave', (calls, locks, slots) => {
  const { room, withSlot } = roomWith(calls, locks);
  expect(withSlot()).toHaveLength(slots);
  let served = 0;
  for (let next = withSlot(); next.length > 0; next = withSlot()) {
    expect(next.length).toBeLessThanOrEqual(slots);
    for (const each of next) room.leave(each);
    served += next.length;
  }
  expect(served).toBe(calls);
});

it('a browser has two slots', () => {
  using _ = vi.spyOn(navigator, 'userAgent', 'get').mockReturnValue('Mozilla/5.0');
  expect(roomWith(30, 3).withSlot()).toHaveLength(2);
});

it('the first calls for 48 locks keep their slots however long they wait', () => {
  const { tickets, withSlot, waitInVain } = roomWith(480, 48);
  for (const _ of range(3)) waitInVain();
  expect(
    withSlot()
      .map((each) => tickets.indexOf(each))
      .slice(0, 48),
  ).toEqual(range(48));
});

it('locks that stay held take turns at the slots, and leave one for a new lock', () => {
  const { room, withSlot, waitInVain } = roomWith(200, 200);
  const served = new Set<Ticket>();
  for (const _ of range(4)) {
    for (const each of withSlot()) served.add(each);
    waitInVain();
  }
  expect(served.size).toBe(200);
  expect(room.hasSlot(room.enter('new'))).toBe(true);
});

it('a call rests until it gets a slot, or its signal fires', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { room, tickets } = roomWith(16, 1);
  const caller = new AbortController();
  const next = room.rest(room.enter('0'), Infinity, undefined);
  const aborted = failureOf(room.rest(room.enter('0'), Infinity, caller.signal));
  room.leave(tickets[0] as Ticket);
  await next;
  caller.abort();
  expect((await aborted).code).toBe('aborted');
  expect(vi.getTimerCount()).toBe(0);
});
