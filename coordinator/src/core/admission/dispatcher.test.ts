// @rule 58
import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { Admission } from './admission.ts';
import { Dispatcher, LARGE_BYTES_MAX, type Needs } from './dispatcher.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { Failed } from '../flow/flow.ts';
import { Scheduler } from '../flow/scheduler.ts';
import { CoordinatorCycle } from '../cycle.ts';

const MIB = 1024 * 1024;
const TENANT = { caller: 'app', bucket: 'photos' };

function rig(bytesMax: number) {
  const cycle = new CoordinatorCycle();
  const admission = new Admission({ bytesMax });
  const scheduler = new Scheduler(cycle);
  // Without owners, no request waits for a window.
  const cluster = { ring: { vnodes: 8 }, members: [], preferences: () => ({ owners: [] }) };
  const dispatcher = new Dispatcher(cycle, scheduler, cluster as unknown as ClusterState, admission);
  const running = new Map<string, () => void>();
  const refused: string[] = [];
  const enter = (name: string, bytes: number, does: 'read' | 'write' = 'write', tenant = TENANT) =>
    dispatcher.reserve(
      tenant,
      {
        bytes,
        deadlineMs: cycle.nowMs + 5_000,
        start: (onFinish) => running.set(name, onFinish),
        refuse: () => refused.push(name),
      },
      does,
    );
  const finish = (name: string) => {
    running.get(name)?.();
    running.delete(name);
    scheduler.run();
    dispatcher.tick();
  };
  const at = (monoMs: number) => cycle.begin({ monoMs, wallMs: 0 });
  const dispatch = (kind: Needs['kind'], weight: number) => {
    const id = cycle.nextId();
    const ticket = must(
      admission.admit(id, { tenant: TENANT, places: 1, isForRegistry: false }),
      'it has a place',
    );
    const needs = {
      kind,
      key: Buffer.from('key'),
      owners: 2,
      weight,
      following: 0,
      timeoutMs: 5_000,
      deadlineMs: 5_000,
    };
    scheduler.start(dispatcher.dispatch(ticket, needs), (result) => {
      if (!(result instanceof Failed)) running.set(`${id}`, () => admission.release(id));
    });
    scheduler.run();
  };
  return { admission, scheduler, dispatcher, dispatch, running, refused, enter, finish, at };
}

describe('admission of large values', () => {
  it('admission starts large values that fit at the nodes, queues those within the capacity in order, and refuses the rest', () => {
    const { admission, running, refused, enter, finish } = rig(2 * LARGE_BYTES_MAX);
    for (const name of 'abcde') enter(name, LARGE_BYTES_MAX / 2);
    expect([...running.keys()]).toEqual(['a', 'b']);
    expect(refused).toEqual(['e']);
    finish('b');
    expect([...running.keys()]).toEqual(['a', 'c']);
    for (const name of 'acd') finish(name);
    expect(admission.largeValues.used).toBe(0);
  });

  it('small writes count against the capacity of all large values, and unsent responses against that of reads', () => {
    const { admission, refused, enter } = rig(3 * MIB);
    admission.smallWrites.add(TENANT, MIB);
    admission.responses.add(TENANT, MIB);
    enter('a', MIB + 1, 'read');
    enter('b', 2 * MIB + 1, 'write');
    enter('c', 2 * MIB, 'write');
    expect(refused).toEqual(['a', 'b']);
  });

  it("another bucket's large value is admitted beside a full capacity, and starts before the queue", () => {
    const { running, refused, enter, finish } = rig(8 * LARGE_BYTES_MAX);
    for (const name of 'abcdefghi') enter(name, LARGE_BYTES_MAX);
    enter('quiet', MIB, 'write', { caller: 'app', bucket: 'avatars' });
    finish('a');
    finish('b');
    expect(refused).toEqual(['i']);
    expect([...running.keys()]).toEqual(['quiet', 'c']);
  });

  it('a value larger than the whole capacity is admitted if it is alone', () => {
    const { running, refused, enter } = rig(MIB);
    enter('a', 8 * MIB);
    enter('b', 8 * MIB);
    expect([...running.keys()]).toEqual(['a']);
    expect(refused).toEqual(['b']);
  });

  it('a large value that has too little time left is refused, and its bytes are freed', () => {
    const { admission, scheduler, running, refused, enter, finish, at } = rig(64 * MIB);
    enter('a', LARGE_BYTES_MAX);
    enter('b', MIB);
    at(4_000);
    scheduler.onTimer(1);
    finish('a');
    expect(running.size).toBe(0);
    expect(refused).toEqual(['b']);
    expect(admission.largeValues.used).toBe(0);
  });

  it('a large value whose deadline passed while the coordinator was paused is not started', () => {
    const { admission, refused, enter, finish, at } = rig(64 * MIB);
    enter('a', LARGE_BYTES_MAX);
    enter('b', MIB);
    at(5_000);
    finish('a');
    expect(refused).toEqual(['b']);
    expect(admission.largeValues.used).toBe(0);
  });

  it('admission drains a long queue of operations that fail as they start', () => {
    const { admission, dispatcher, enter, finish } = rig(1024 * MIB);
    enter('a', LARGE_BYTES_MAX);
    const failing = {
      bytes: 20_000,
      deadlineMs: 5_000,
      start: (end: () => void) => end(),
      refuse: () => expect.fail('refused'),
    };
    for (let i = 0; i < 20_000; i++) dispatcher.reserve(TENANT, { ...failing }, 'write');
    finish('a');
    expect(admission.largeValues.used).toBe(0);
  });
});

it.each<[number, string, Needs['kind'], number]>([
  [256, 'reads of one key', 'read', 1],
  [128, 'transactions of one key', 'transaction', 3],
  [160, 'listings of 1,000 keys', 'listing', 10],
])('only %i %s run at once, and the others follow', (count, _, kind, weight) => {
  const { admission, running, dispatch, finish } = rig(MIB);
  for (let i = 0; i < 300; i++) dispatch(kind, weight);
  expect(running.size).toBe(count);
  for (const name of running.keys()) finish(name);
  expect(admission.places.used).toBe(0);
});

it.each<[string, (admission: Admission) => void]>([
  ['places in use', ({ places }) => places.add(TENANT, 1)],
  ['waiting places', (admission) => void admission.waiting++],
  ['bytes of large values', ({ largeValues }) => largeValues.add(TENANT, 1)],
])('a tick notices a leak of %s', (what, leak) => {
  const { admission, dispatcher } = rig(MIB);
  leak(admission);
  expect(() => dispatcher.tick()).toThrow(what);
});
