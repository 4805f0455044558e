import { describe, expect, it } from 'vitest';
import { type Effect, heartbeat, merge, read, Rig, toP } from '../../testing/host-rig.ts';
import type { PendingSync } from './ports.ts';

/** A sync that ends when the test says so, and that only reads may overtake. */
class SlowSync implements PendingSync {
  end: (error?: unknown) => void = () => undefined;
  finish: () => void = () => undefined;

  start(done: (error: unknown) => void): void {
    this.end = done;
  }

  mayOvertake: PendingSync['mayOvertake'] = ({ kind }) => kind === 'read';
}

/** Returns a host that holds the reply to merge 1. Its machine replies to each message with the same id. */
function holding(...extra: readonly Effect[]) {
  const rig = new Rig().started();
  const sync = new SlowSync();
  rig.script = (event) =>
    event.kind === 'message' && 'id' in event.message
      ? [{ kind: 'send', to: toP, message: heartbeat(event.message.id) }, ...extra]
      : [];
  rig.nextSync = sync;
  rig.arrive(merge(1));
  rig.settle();
  const replies = () =>
    rig.frames.flatMap(({ messages }) => messages.map((message) => ('id' in message ? message.id : 0)));
  return { rig, sync, replies };
}

describe('a commit that is synced in the background', () => {
  // @rule 20
  it('a host holds effects and later events until the sync ends, and only chosen messages overtake', () => {
    const { rig, sync, replies } = holding();
    rig.arrive(merge(2), read(3), heartbeat(4));
    rig.settle();
    rig.arrive(read(5));
    rig.settle();
    expect(replies()).toEqual([3, 5]);
    sync.end();
    rig.settle();
    expect(replies()).toEqual([3, 5, 1, 2, 4]);
  });

  it('a commit group that overtakes a sync is not deferred itself', () => {
    const { rig, replies } = holding();
    rig.nextSync = new SlowSync();
    rig.arrive(read(2));
    rig.settle();
    expect(replies()).toEqual([2]);
  });

  it('a commit group that changes the epoch is not deferred', () => {
    expect(holding({ kind: 'epoch', epoch: 3, topology: 'x'.repeat(16) }).replies()).toEqual([1]);
  });

  it('nothing overtakes a sync that has lasted 100 ms', () => {
    const { rig, sync, replies } = holding();
    rig.pass(100);
    rig.arrive(read(2));
    rig.settle();
    expect(replies()).toEqual([]);
    sync.end();
    rig.settle();
    expect(replies()).toEqual([1, 2]);
  });

  it('a timer that falls due during a sync fires after it', () => {
    const { rig, sync } = holding({ kind: 'schedule', afterMs: 5, timer: 't' });
    rig.arrive(read(2));
    rig.settle();
    rig.pass(50);
    expect(rig.log).not.toContain('handle timer t');
    sync.end();
    rig.pass(50);
    expect(rig.log.filter((line) => line === 'handle timer t')).toHaveLength(2);
  });

  // @rule 20
  it('a failed sync performs no held effect and handles no waiting event', () => {
    const { rig, sync } = holding();
    rig.isFatal = () => true;
    rig.arrive(merge(2));
    rig.forget();
    sync.end(new Error('EIO'));
    rig.settle();
    expect(rig.log).toEqual(['log machine_discarded', 'fatal Error: EIO']);
  });

  // @rule 20
  it('a machine discarded during a sync loses its held effects, and its successor waits for the sync', () => {
    const { rig, sync, replies } = holding();
    rig.commits = () => {
      rig.commits = () => undefined;
      throw new Error('disk is full');
    };
    rig.arrive(read(2));
    rig.settle();
    rig.forget();
    rig.arrive(read(3));
    rig.settle();
    expect(rig.log).toEqual([]);
    sync.end();
    rig.settle();
    expect(rig.log.slice(0, 3)).toEqual(['begin', 'handle start', 'handle read']);
    expect(replies()).toEqual([3]);
  });

  it('a clean stop finishes the sync, and performs the held effects once', () => {
    const { rig, sync, replies } = holding();
    sync.finish = () => rig.log.push(`finish after ${replies().length} replies`);
    rig.arrive(merge(2));
    rig.host.stop();
    sync.end();
    expect(rig.log).toContain('finish after 0 replies');
    expect(replies()).toEqual([1, 2]);
  });

  it('a clean stop starts no second background sync while the first is still running', () => {
    const { rig, replies } = holding();
    const second = new SlowSync();
    second.start = () => rig.log.push('second sync');
    rig.nextSync = second;
    rig.arrive(merge(2));
    rig.host.stop();
    expect(rig.log).not.toContain('second sync');
    expect(replies()).toEqual([1, 2]);
  });

  it('reads that overtake a sync do not lift the limit on the bytes that wait for it', () => {
    const { rig } = holding();
    for (let id = 2; id < 140; id++) {
      rig.arrive(merge(id, 512 * 1024), read(1000 + id));
      rig.settle();
    }
    expect(rig.events()).toContain('request_shed');
  });
});
