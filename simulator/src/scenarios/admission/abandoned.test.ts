// A client gives up on a request at coordinator p, and goes on through q. What it has left behind must not undo its later
// writes, wherever in p it was waiting (rule 62).

import { ABANDONED } from '@circlet/coordinator/core/client.ts';
import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { AtomicStory, increment, nameOf, put } from '../atomic/atomic-story.ts';
import { type RequestOptions, Story } from '../story.ts';
import { outcomeOf, TransactionStory } from '../transactions/transaction-story.ts';

const connected = () => ({ isDisconnected: false });

// @rule 62
describe('a write of an ordinary key whose client has gone', () => {
  it.each<[string, (story: Story, options: RequestOptions) => ClientCall]>([
    ['delete', (story, options) => story.remove('p', options)],
    ['replace', (story, options) => story.put('p', 'earlier', { ...options, replaces: true })],
    ['lww put', (story, options) => story.put('p', 'earlier', { ...options, isLww: true })],
    ['touch', (story, options) => story.touch('p', 1, options)],
  ])('a %s does not start if its read was delayed beyond a later put', (_, send) => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    const context = story.written(story.put('q', 'first', { w: 3 }));
    const reads = world.tap({ from: 'p', kind: 'read' }, 'hold');
    const client = connected();
    const abandoned = send(story, { client });
    world.run(500);
    client.isDisconnected = true;
    story.written(story.put('q', 'later', { context, w: 3 }));
    reads.release();
    expect(story.failed(abandoned)).toEqual(ABANDONED);
    world.run(5_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['later']);
  });

  it('a put that has waited for its turn at a busy key does not start', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const leads = story.world.tap({ from: 'p', kind: 'lead' }, 'hold');
    const running = Array.from({ length: 8 }, (_, i) => story.put('p', `${i}`));
    const client = connected();
    const waiting = story.put('p', 'abandoned', { client });
    story.world.run(10);
    client.isDisconnected = true;
    leads.release();
    for (const call of running) story.written(call);
    expect(story.failed(waiting)).toEqual(ABANDONED);
    expect(story.found(story.get('q', { r: 3 })).values).not.toContain('abandoned');
  });

  it('a put is not sent to another lead after the first has been silent', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    story.written(story.put('q', 'first', { w: 3 }));
    const lost = world.tap({ from: 'p', kind: 'lead' }, 'drop');
    const client = connected();
    const abandoned = story.put('p', 'abandoned', { client, replaces: true });
    world.until(() => lost.seen > 0, 1_000);
    lost.stop();
    client.isDisconnected = true;
    story.written(story.remove('q', { w: 3 }));
    expect(story.failed(abandoned)).toMatchObject({ outcome: 'unknown' });
    world.run(5_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual([]);
  });

  it('a put that a lead has stored still gets all its copies', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const replies = story.world.tap({ to: 'p', kind: 'leadReply' }, 'hold');
    const client = connected();
    const call = story.put('p', 'X', { client });
    story.world.until(() => replies.seen > 0, 1_000);
    client.isDisconnected = true;
    replies.release();
    story.written(call);
    story.settle(100);
    expect(story.owners.map((owner) => story.holds(owner))).toEqual([['X'], ['X'], ['X']]);
  });
});

// @rule 62
describe('a write of an atomic key whose client has gone', () => {
  it('a delete is not proposed to another lead after the first has been silent', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put('first'));
    const lost = atomic.world.tap({ from: 'p', kind: 'propose' }, 'drop');
    const client = connected();
    const abandoned = atomic.send('p', { kind: 'delete' }, { client });
    atomic.world.until(() => lost.seen > 0, 1_000);
    lost.stop();
    client.isDisconnected = true;
    atomic.written('q', put('later'));
    expect(atomic.result(abandoned)).toMatchObject({ failure: { outcome: 'unknown' } });
    expect(atomic.read('q')).toBe('later');
  });

  it('a put that a transaction has blocked does not start once the key is free', () => {
    const tx = new TransactionStory();
    const commit = tx.world.tap(tx.step('q', 'commit', 'a'), 'hold');
    const holding = tx.send('q', { a: put('held'), b: put('held') });
    tx.reach(commit);
    const client = connected();
    const abandoned = tx.alone('a').send('p', put('abandoned'), { client });
    tx.world.run(100);
    client.isDisconnected = true;
    commit.release();
    expect(outcomeOf(tx.result(holding))).toBe('committed');
    expect(nameOf(tx.alone('a').result(abandoned))).toBe('abandoned');
    expect(tx.read('q', 'a')).toEqual(['held']);
  });
});

// @rule 62
describe('a transaction whose client has gone', () => {
  it('does not commit if its prepares were delayed beyond a later put, and leaves no intent', () => {
    const tx = new TransactionStory();
    const prepare = tx.world.tap(tx.step('p', 'prepare', 'a'), 'hold');
    const client = connected();
    const abandoned = tx.send('p', { a: { kind: 'delete' }, b: put('earlier') }, { client });
    tx.reach(prepare);
    client.isDisconnected = true;
    tx.alone('a').written('q', put('later'));
    prepare.release();
    expect(outcomeOf(tx.result(abandoned))).toBe('abandoned');
    tx.world.run(100);
    expect(tx.intents()).toEqual([]);
    expect(tx.read('q', 'a', 'b')).toEqual(['later', 'absent']);
  });

  it.each([
    ['leader', 0],
    ['follower', 2],
  ])('is left out as the %s of a group, and the others commit', (_, gone) => {
    const tx = new TransactionStory();
    tx.committed('p', { count: put(0) });
    tx.world.run(2_000);
    const first = tx.send('p', { count: increment(0) });
    const clients = [connected(), connected(), connected(), connected()];
    const calls = clients.map((client, i) => tx.send('p', { count: increment(10 ** i) }, { client }));
    tx.result(first);
    const holds = tx.world.tap(tx.step('p', 'prepare', 'count'), 'hold');
    tx.reach(holds);
    clients[gone]!.isDisconnected = true;
    holds.release();
    expect(calls.map((call) => outcomeOf(tx.result(call)))).toEqual(
      clients.map(({ isDisconnected }) => (isDisconnected ? 'abandoned' : 'committed')),
    );
    expect(tx.read('q', 'count')).toEqual([1111 - 10 ** gone]);
  });

  it('does not break up the group that it would have led', () => {
    const tx = new TransactionStory();
    tx.committed('p', { count: put(0) });
    tx.world.run(2_000);
    const first = tx.send('p', { count: increment(0) });
    const clients = Array.from({ length: 30 }, connected);
    const calls = clients.map((client) => tx.send('p', { count: increment(1) }, { client }));
    tx.result(first);
    const commits = tx.world.tap(tx.step('p', 'commit', 'count'), 'watch');
    for (const leader of [0, 1]) {
      const holds = tx.world.tap(tx.step('p', 'prepare', 'count'), 'hold');
      tx.reach(holds);
      clients[leader]!.isDisconnected = true;
      holds.release();
      expect(outcomeOf(tx.result(calls[leader]!))).toBe('abandoned');
    }
    for (const call of calls.slice(2)) expect(outcomeOf(tx.result(call))).toBe('committed');
    expect(commits.seen).toBeLessThanOrEqual(2);
  });
});
