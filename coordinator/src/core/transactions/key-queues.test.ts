// @rule 54
import { expect, it } from 'vitest';
import { KeyQueues } from './key-queues.ts';

const keys = (names: string) => names.split('').map((name) => Buffer.from(name));

it('a transaction that waits for one key holds no place at its others', () => {
  const queues = new KeyQueues();
  const [first, waiting, other] = ['a', 'ab', 'b'].map((names) =>
    queues.join(keys(names), names, 'runsAlone'),
  );
  expect([first, waiting, other].map((place) => place?.isRunning)).toEqual([true, false, true]);
});

it('small transactions that overlap in time cannot starve a large one', () => {
  const queues = new KeyQueues();
  const first = queues.join(keys('a'), 'a', 'runsAlone');
  const large = queues.join(keys('ab'), 'ab', 'runsAlone');
  const overtaker = queues.join(keys('b'), 'b', 'runsAlone');
  queues.leave(first);
  const late = queues.join(keys('a'), 'a', 'runsAlone');
  expect(late.isRunning).toBe(false);
  queues.leave(overtaker);
  expect([large.isRunning, late.isRunning]).toEqual([true, false]);
});

// @rule 59
it('a leader that waits for another coordinator keeps only the borrowed keys that are busy too', () => {
  const queues = new KeyQueues();
  const join = (names: string) => queues.join(keys(names), names, 'mayJoin');
  const first = join('h');
  const leader = join('h');
  for (const names of ['ha', 'hb', 'hb', 'hb']) join(names);
  queues.leave(first);
  const [a, b] = ['a', 'b'].map(join);
  expect([leader.borrowed, a?.isRunning]).toEqual([['a', 'b'], false]);
  queues.returnQuiet(leader);
  expect([a?.isRunning, b?.isRunning]).toEqual([true, false]);
});

it('a reservation ends when its transaction gives up', () => {
  const queues = new KeyQueues();
  const first = queues.join(keys('a'), 'a', 'runsAlone');
  const large = queues.join(keys('ab'), 'ab', 'runsAlone');
  queues.join(keys('b'), 'b', 'runsAlone');
  queues.leave(first);
  const late = queues.join(keys('a'), 'a', 'runsAlone');
  queues.leave(large);
  expect(late.isRunning).toBe(true);
});

// @rule 59
it('a leader borrows the free keys of its followers and of theirs, until it returns them', () => {
  const queues = new KeyQueues();
  const leader = queues.join(keys('a'), 'leader', 'mayJoin');
  const followers = ['ab', 'ac'].map((names) => queues.join(keys(names), names, 'mayJoin'));
  queues.join(keys('ad'), 'ad', 'runsAlone');
  queues.borrow(leader);
  const late = queues.join(keys('be'), 'be', 'mayJoin');
  queues.borrow(leader);
  expect(leader.borrowed).toEqual(['b', 'c', 'e']);
  expect(queues.followersOf(leader)).toEqual([...followers, late]);
  queues.returnBorrowed(leader);
  expect(late.isRunning).toBe(true);
});

// @rule 59
it('a group has no more keys than a transaction, and takes the earliest followers', () => {
  const queues = new KeyQueues();
  const leader = queues.join(keys('a'), 'leader', 'mayJoin');
  const waiting = Array.from({ length: 70 }, (_, i) =>
    queues.join([...keys('a'), Buffer.from(`${i}`)], i, 'mayJoin'),
  );
  queues.borrow(leader);
  expect(queues.followersOf(leader)).toEqual(waiting.slice(0, 63));
});

// @rule 59
it('a leader borrows no key that a waiting transaction has reserved', () => {
  const queues = new KeyQueues();
  const first = queues.join(keys('a'), 'a', 'runsAlone');
  const large = queues.join(keys('ab'), 'ab', 'runsAlone');
  const leader = queues.join(keys('b'), 'leader', 'mayJoin');
  queues.leave(first);
  queues.join(keys('ba'), 'follower', 'mayJoin');
  queues.borrow(leader);
  expect(leader.borrowed).toEqual([]);
  queues.leave(leader);
  expect(large.isRunning).toBe(true);
});
