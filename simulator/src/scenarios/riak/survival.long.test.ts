// Endurance cases from Riak and Voldemort: flapping nodes, random kills, a slow replica and overload. No
// acknowledged write may be lost, and the cluster must return to normal afterwards.

import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { keyNamed, Story } from '../story.ts';

const keys = Array.from({ length: 30 }, (_, i) => keyNamed(`key ${i}`));

/** Sends `n` blind puts to the keys in turn, alternating coordinators, one every `everyMs`. */
function load(story: Story, n: number, everyMs: number, from = 0): readonly ClientCall[] {
  return Array.from({ length: n }, (_, i) => {
    const number = from + i;
    const key = keys[number % keys.length] ?? story.key;
    const call = story.put(number % 2 === 0 ? 'p' : 'q', `value ${number}`, { key });
    story.world.run(everyMs);
    return call;
  });
}

const isWritten = (call: ClientCall) => call.response?.kind === 'written';

/** Checks that a read through a random coordinator returns every acknowledged write. */
function expectReadable(story: Story, calls: readonly ClientCall[]): void {
  for (const key of keys) {
    const response = story.response(story.get(story.world.random.next() < 0.5 ? 'p' : 'q', { key }));
    const ids = new Set(
      response.kind === 'read' ? response.read.state.siblings.map(({ writeId }) => writeId) : [],
    );
    const lost = calls.filter(
      ({ request }) => request.kind === 'write' && request.key === key && !ids.has(request.write.writeId),
    );
    expect(lost.filter(isWritten)).toEqual([]);
  }
}

describe('pods that crash and return', () => {
  // Voldemort FlappingTest: a node that goes up and down several times a second must not take others down
  // with it.
  it('a node that flaps three times a second fails no request, and is used again once it is stable', () => {
    const story = new Story({ seed: 1 });
    const { world } = story;
    const calls: ClientCall[] = [...load(story, 100, 2)];
    for (let i = 0; i < 60; i++) {
      world.bus.unplug('n2');
      calls.push(...load(story, 15, 10, calls.length));
      world.bus.plug('n2');
      calls.push(...load(story, 15, 10, calls.length));
    }
    story.settle();
    expect(calls.filter((call) => !isWritten(call))).toEqual([]);
    expect(calls.filter((call) => call.tookMs > 20).length).toBeLessThan(calls.length / 100);
    expect(
      world.until(() => world.usable('p').length + world.usable('q').length === 10, 5_000),
    ).toBeDefined();
    story.untilDrained();
    expectReadable(story, calls);
    for (const key of keys) expect(story.ownersAgree(key)).toBe(true);
  });

  // Voldemort RandomWaitKillAndVerify: repeatedly kill -9 a random node at a random time, restart it and
  // verify.
  it('killing and restarting pods at random loses no acknowledged write', () => {
    const story = new Story({ seed: 2 });
    const { world } = story;
    const { random } = world;
    const calls: ClientCall[] = [];
    for (let round = 0; round < 25; round++) {
      const pods = random.next() < 0.8 ? world.storage : world.coordinators;
      const victim = pods[Math.floor(random.next() * pods.length)] ?? '';
      calls.push(...load(story, Math.floor(random.next() * 30), 1, calls.length));
      world.crash(victim);
      calls.push(
        ...load(story, 20, 20 * random.next(), calls.length).filter((c) => c.coordinator !== victim),
      );
      world.restart(victim);
      world.run(500 + 2_000 * random.next());
      expectReadable(story, calls);
    }
    expect(calls.filter(isWritten).length).toBeGreaterThan(0.9 * calls.length);
    world.run(3_000);
    story.untilDrained();
    expect(world.alarms).toEqual([]);
  });

  // verify_kv1356: write and read back, then read back again after a restart and after a kill.
  it('a single node keeps every acknowledged write through restarts and kills', () => {
    const story = new Story({ seed: 3, storage: 1, replicas: 1 });
    const { world, A } = story;
    const expectValueCount = (n: number) => expect(story.found(story.get('q')).values).toHaveLength(n);
    for (let i = 1; i <= 10; i++) {
      story.written(story.put('p', `value ${i}`));
      if (i % 3 === 0) world.crashOn(A, { kind: 'read' }, 'afterCommit');
      if (i % 3 === 0) story.response(story.get('q', { timeoutMs: 100 }));
      checkAcrossRestart(story, () => expectValueCount(i));
    }
  });
});

function checkAcrossRestart({ world, A }: Story, check: () => void): void {
  if (world.isRunning(A)) check();
  world.restart(A);
  world.run(3_000);
  check();
}

describe('a slow replica', () => {
  // verify_vnode_polling: puts are coordinated by a vnode that is not overloaded.
  it('a slow replica stops being the lead, delays no write, and leads again when it has recovered', () => {
    const story = new Story({ seed: 4 });
    const { world, A, B } = story;
    const leads = world.tap({ from: 'p', kind: 'lead' }, 'watch');
    const leader = () => leads.frames.at(-1)?.to;
    const put = () => {
      const call = story.put('p', 'X', { context: story.found(story.get('p')).context });
      story.written(call);
      return call.tookMs;
    };
    for (let i = 0; i < 20; i++) put();
    expect(leader()).toBe(A);
    const slow = world.tap({ from: A, to: 'p' }, { delayMs: 100 });
    for (let i = 0; i < 300; i++) put();
    for (let i = 0; i < 20; i++) {
      expect(put()).toBeLessThan(10);
      expect(leader()).toBe(B);
    }
    slow.stop();
    world.run(12_000);
    expect(put()).toBeLessThan(10);
    expect(leader()).toBe(A);
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });
});

describe('an overloaded node', () => {
  // overload, proxy_overload_recovery: beyond a limit requests are refused instead of queued, and the node
  // recovers afterwards.
  it('an overloaded node sheds requests, which fallbacks take, and recovers when the load ends', () => {
    const story = new Story({ seed: 5, storage: 4 });
    const { world, A, D } = story;
    const key = (i: number) => keyNamed(`load ${i}`);
    // Coordinators hold back the requests for a busy node, but not those for one that they know to hang.
    for (let i = 0; i < 40; i++)
      story.written(story.put(i % 2 === 0 ? 'p' : 'q', 'X', { key: key(-1 - i), w: 3 }));
    world.freeze(A);
    for (const via of ['p', 'q']) story.put(via, 'X', { key: keyNamed('first') });
    world.run(800);
    expect(['p', 'q'].map((via) => world.coordinator(via).node(A).pace.isHung)).toEqual([true, true]);
    const calls = Array.from({ length: 12_000 }, (_, i) => {
      if (i % 100 === 0) world.run(1);
      return story.put(i % 2 === 0 ? 'p' : 'q', `value ${i}`, { key: key(i), w: 3, timeoutMs: 20_000 });
    });
    // The whole backlog arrives at once when A thaws.
    world.run(1_000);
    world.thaw(A);
    world.run(8_000);
    expect(world.logCount('request_shed')).toBeGreaterThan(100);
    expect(calls.filter((call) => !isWritten(call))).toEqual([]);
    story.untilDrained();
    const owned = calls.filter(({ request }) => story.ownersOf(request.key).includes(A));
    expect(owned.every(({ request }) => story.holds(A, request.key).length === 1)).toBe(true);
    const shed = world.logCount('request_shed');
    const next = story.put('p', 'X', { w: 3, sloppy: false });
    story.written(next);
    expect(next.tookMs).toBeLessThan(10);
    expect(story.holds(A)).toEqual(['X']);
    expect(story.holds(D)).toEqual([]);
    expect(world.logCount('request_shed')).toBe(shed);
  });
});
