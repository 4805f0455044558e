import { describe, expect, it } from 'vitest';
import { Admission } from './admission.ts';
import { LargeKeys } from './large-keys.ts';
import { Transfers, WINDOW_BYTES } from './transfers.ts';
import { Cycle } from '../cycle.ts';

const MIB = 1024 * 1024;
const TENANT = { caller: 'app', bucket: 'photos' };

function rig(bytesMax: number) {
  const cycle = new Cycle();
  const admission = new Admission({ bytesMax });
  const nodes = { isAnyAwaited: true, slowestCommitMs: 1 };
  const transfers = new Transfers(cycle, admission, nodes);
  const running = new Map<string, () => void>();
  const refused: string[] = [];
  const enter = (name: string, bytes: number, does: 'read' | 'write' = 'write', tenant = TENANT) =>
    transfers.enter(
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
  };
  const at = (monoMs: number) => cycle.begin({ monoMs, wallMs: 0 });
  return { cycle, admission, nodes, transfers, running, refused, enter, finish, at };
}

describe('admission of large transfers', () => {
  it('admission starts transfers that fit the window, queues those within the budget in order, and refuses the rest', () => {
    const { admission, running, refused, enter, finish } = rig(2 * WINDOW_BYTES);
    for (const name of 'abcde') enter(name, WINDOW_BYTES / 2);
    expect([...running.keys()]).toEqual(['a', 'b']);
    expect(refused).toEqual(['e']);
    finish('b');
    expect([...running.keys()]).toEqual(['a', 'c']);
    for (const name of 'acd') finish(name);
    expect(admission.transfers.used).toBe(0);
  });

  it('small writes count against the budget of all transfers, and unsent responses against that of reads', () => {
    const { admission, refused, enter } = rig(3 * MIB);
    admission.smallWrites.add(TENANT, MIB);
    admission.responses.add(TENANT, MIB);
    enter('a', MIB + 1, 'read');
    enter('b', 2 * MIB + 1, 'write');
    enter('c', 2 * MIB, 'write');
    expect(refused).toEqual(['a', 'b']);
  });

  it("another bucket's transfer is admitted beside a full budget, and starts before the queue", () => {
    const { running, refused, enter, finish } = rig(8 * WINDOW_BYTES);
    for (const name of 'abcdefghi') enter(name, WINDOW_BYTES);
    enter('quiet', MIB, 'write', { caller: 'app', bucket: 'avatars' });
    finish('a');
    finish('b');
    expect(refused).toEqual(['i']);
    expect([...running.keys()]).toEqual(['quiet', 'c']);
  });

  it('while the nodes are shared, only as many transfers run as finish within 30 ms', () => {
    const { nodes, running, enter, finish, at } = rig(1024 * MIB);
    nodes.isAnyAwaited = false;
    for (let i = 0; i < 1_000; i++) enter(`${i}`, MIB / 4);
    const finishOneEvery = (ms: number, fromMs: number) => {
      for (let nowMs = fromMs; nowMs < fromMs + 1_000; nowMs += ms) {
        at(nowMs);
        finish([...running.keys()][0] as string);
      }
      return running.size;
    };
    expect([finishOneEvery(20, 0), finishOneEvery(4, 1_000)]).toEqual([2, 8]);
  });

  it('transfers that wait for a silent node do not fill the shared window', () => {
    const { nodes, transfers, running, enter } = rig(1024 * MIB);
    nodes.isAnyAwaited = false;
    enter('stalled', MIB / 2);
    enter('queued', MIB / 2);
    expect([...running.keys()]).toEqual(['stalled']);
    nodes.isAnyAwaited = true;
    transfers.tick();
    expect([...running.keys()]).toEqual(['stalled', 'queued']);
  });

  it('on slow disks, a transfer counts in the shared window for eight commits', () => {
    const { nodes, transfers, running, enter, at } = rig(1024 * MIB);
    Object.assign(nodes, { isAnyAwaited: false, slowestCommitMs: 200 });
    enter('slow', 3 * MIB);
    enter('queued', MIB / 2);
    const runningAt = (ms: number) => {
      at(ms);
      transfers.tick();
      return [...running.keys()];
    };
    expect(runningAt(1_600)).toEqual(['slow']);
    expect(runningAt(1_601)).toEqual(['slow', 'queued']);
  });

  it.each([
    ['on a slow link, a transfer counts for twice the usual time', [700, 700], 1_400],
    ['one stalled transfer does not make the next count for longer', [10, 700], 400],
  ])('%s', (_, tookMs, countsMs) => {
    const { cycle, nodes, transfers, running, enter, finish, at } = rig(1024 * MIB);
    nodes.isAnyAwaited = false;
    for (const ms of tookMs) {
      enter('earlier', MIB / 2);
      at(cycle.nowMs + ms);
      finish('earlier');
    }
    const startedMs = cycle.nowMs;
    enter('slow', 3 * MIB);
    enter('queued', MIB / 2);
    const runningAfter = (ms: number) => {
      at(startedMs + ms);
      transfers.tick();
      return [...running.keys()];
    };
    expect(runningAfter(countsMs)).toEqual(['slow']);
    expect(runningAfter(countsMs + 1)).toEqual(['slow', 'queued']);
  });

  it('a transfer larger than the whole budget is admitted if it is alone', () => {
    const { running, refused, enter } = rig(MIB);
    enter('a', 8 * MIB);
    enter('b', 8 * MIB);
    expect([...running.keys()]).toEqual(['a']);
    expect(refused).toEqual(['b']);
  });

  it('a transfer that has queued for half of its time is refused, and its bytes are freed', () => {
    const { cycle, admission, transfers, running, refused, enter, finish, at } = rig(64 * MIB);
    enter('a', WINDOW_BYTES);
    enter('b', MIB);
    const [wake] = cycle.effects;
    if (wake?.kind !== 'schedule' || wake.timer.kind !== 'admission') throw new Error('no timer was set');
    expect(wake.afterMs).toBe(2_500);
    at(2_500);
    transfers.expire(wake.timer.id);
    finish('a');
    expect(running.size).toBe(0);
    expect(refused).toEqual(['b']);
    expect(admission.transfers.used).toBe(0);
  });

  it('a transfer is refused at once behind a stalled queue', () => {
    const { refused, enter, at } = rig(64 * MIB);
    enter('a', WINDOW_BYTES);
    enter('b', MIB);
    at(1_000);
    enter('c', MIB);
    at(2_100);
    enter('d', MIB);
    expect(refused).toEqual(['d']);
  });

  it('admission drains a long queue of operations that fail as they start', () => {
    const { admission, transfers, enter, finish } = rig(1024 * MIB);
    enter('a', WINDOW_BYTES);
    const failing = {
      bytes: 20_000,
      deadlineMs: 5_000,
      start: (end: () => void) => end(),
      refuse: () => expect.fail('refused'),
    };
    for (let i = 0; i < 20_000; i++) transfers.enter(TENANT, failing, 'write');
    finish('a');
    expect(admission.transfers.used).toBe(0);
  });
});

const keyOf = (n: number) => Buffer.from(`key ${n}`);

it('the sizes of only the latest 4,096 large keys are kept', () => {
  const keys = new LargeKeys();
  for (let n = 0; n <= 4_096; n++) keys.learn(keyOf(n), MIB + n);
  expect([0, 1, 4_096].map((n) => keys.bytesOf(keyOf(n)))).toEqual([undefined, MIB + 1, MIB + 4_096]);
});
