import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { flipped } from '../../testing/corruption.ts';
import { contentOf, withChecksum } from '../../testing/frames.ts';
import { CHECKSUM_BYTES } from '../protocol/frame-checksum.ts';
import { FRAME_BYTES_MAX } from '../protocol/limits.ts';
import type { Message } from '../protocol/message.ts';
import {
  bootOf,
  type Effect,
  heartbeat,
  frameOf,
  MARK,
  merge,
  PEER,
  Rig,
  read,
  toP,
} from '../../testing/host-rig.ts';

const logEffect = (event: string): Effect => ({ kind: 'log', entry: { level: 'info', event } });
const sendTo = (name: string, message: Message): Effect => ({
  kind: 'send',
  to: { role: 'coordinator', name },
  message,
});
const later = (afterMs: number, timer: string): Effect => ({ kind: 'schedule', afterMs, timer });

describe('commit groups', () => {
  it('a host handles all queued events in one transaction and performs effects only after the commit', () => {
    const rig = new Rig().started();
    rig.script = (event) =>
      event.kind === 'message'
        ? [sendTo('p', heartbeat(9)), logEffect('noted'), { kind: 'respond', id: 4, answer: 'yes' }]
        : [];
    rig.arrive(heartbeat(1));
    rig.host.deliver({ kind: 'asked', id: 7 });
    expect(rig.log).toEqual([]);
    rig.settle();
    expect(rig.log).toEqual([
      'begin',
      'handle heartbeat',
      'handle asked 7',
      'commit',
      'log noted',
      'respond 4 yes',
      'send heartbeat to circlet.test.reply.p',
    ]);
  });

  it("a machine's first events are the start and then the bus status", () => {
    const rig = new Rig();
    rig.bus.connected(true);
    rig.settle();
    expect(rig.log).toEqual(['begin', 'handle start', 'handle bus up', 'commit']);
  });

  it('a commit group takes at most 512 events, and the rest follow in order', () => {
    const rig = new Rig().started();
    for (let id = 0; id < 1200; id++) rig.host.deliver({ kind: 'asked', id });
    rig.settle();
    expect(rig.log.filter((line) => line === 'commit')).toHaveLength(3);
    const asked = rig.log.filter((line) => line.startsWith('handle'));
    expect(asked).toEqual(Array.from({ length: 1200 }, (_, id) => `handle asked ${id}`));
  });

  it('all events of a commit group see the same time', () => {
    const rig = new Rig().started();
    const times: number[] = [];
    rig.script = (_, __, now) => {
      times.push(now.monoMs);
      rig.nowMs += 5;
      return [];
    };
    rig.arrive(heartbeat(1), heartbeat(2));
    rig.settle();
    expect(times).toEqual([1000, 1000]);
  });

  it('frames carry a new epoch from the epoch effect onwards', () => {
    const rig = new Rig().started();
    rig.script = () => [
      sendTo('p', heartbeat(1)),
      { kind: 'epoch', epoch: 3, topology: 'x'.repeat(16) },
      sendTo('p', heartbeat(2)),
    ];
    rig.arrive(heartbeat(0));
    rig.settle();
    expect(rig.frames.map(({ header, messages }) => [header.epoch, messages.length])).toEqual([
      [0, 1],
      [3, 1],
    ]);
  });
});

const failCommits = (rig: Rig, times: number) => {
  let left = times;
  rig.commits = () => {
    left--;
    if (left >= 0) throw new Error('disk is full');
  };
};

describe('a failed commit', () => {
  // @rule 4, 20
  it('a failed commit performs no effect, rolls back, and rebuilds the machine with a new boot id', () => {
    const rig = new Rig().started();
    rig.script = (event) =>
      event.kind === 'message' ? [sendTo('p', heartbeat(9)), logEffect('noted'), later(5, 't')] : [];
    failCommits(rig, 1);
    rig.arrive(heartbeat(1));
    rig.settle();
    rig.pass(100);
    expect(rig.log).toEqual([
      'begin',
      'handle heartbeat',
      'log machine_discarded',
      'rollback',
      'discarded',
      'begin',
      'handle start',
      'commit',
    ]);
    expect(rig.host.boot).toEqual(bootOf(1));
    expect(rig.boots).toEqual([bootOf(0), bootOf(1)]);
    rig.script = () => [sendTo('p', heartbeat(1))];
    rig.arrive(heartbeat(1));
    rig.settle();
    expect(rig.frames[0]?.header.boot).toBe(bootOf(1));
  });

  it('a failed commit drops the queued events and all timers of the discarded machine', () => {
    const rig = new Rig().started();
    rig.script = () => [later(50, 'old')];
    rig.host.deliver({ kind: 'asked', id: 0 });
    rig.settle();
    rig.script = () => [];
    failCommits(rig, 1);
    for (let id = 1; id < 600; id++) rig.host.deliver({ kind: 'asked', id });
    rig.settle();
    rig.pass(200);
    expect(rig.log.filter((line) => line.startsWith('handle asked'))).toHaveLength(513);
    expect(rig.log).not.toContain('handle timer old');
  });

  // The transport reports "connected" once. A machine that missed it would never become ready.
  it('a rebuilt machine is told that the bus is up, if it is', () => {
    const rig = new Rig();
    rig.bus.connected(true);
    rig.started();
    failCommits(rig, 1);
    rig.host.deliver({ kind: 'asked', id: 1 });
    rig.settle();
    expect(rig.log.slice(-4)).toEqual(['begin', 'handle start', 'handle bus up', 'commit']);
    rig.bus.connected(false);
    rig.settle();
    rig.forget();
    failCommits(rig, 1);
    rig.host.deliver({ kind: 'asked', id: 2 });
    rig.settle();
    expect(rig.log.slice(-3)).toEqual(['begin', 'handle start', 'commit']);
  });

  // @rule 20
  it('a fatal store error ends the process, and nothing more is handled or sent', () => {
    const rig = new Rig().started();
    rig.isFatal = () => true;
    failCommits(rig, 1);
    rig.script = () => [sendTo('p', heartbeat(1))];
    rig.arrive(heartbeat(1));
    rig.settle();
    expect(rig.log).toEqual([
      'begin',
      'handle heartbeat',
      'log machine_discarded',
      'fatal Error: disk is full',
    ]);
    rig.arrive(heartbeat(2));
    rig.host.deliver({ kind: 'asked', id: 1 });
    rig.settle();
    rig.host.stop();
    expect(rig.log.at(-1)).toBe('fatal Error: disk is full');
    expect(rig.frames).toEqual([]);
    expect(rig.boots).toEqual([bootOf(0)]);
  });

  it('a host ends the process when rebuilt machines keep failing', () => {
    const rig = new Rig();
    failCommits(rig, Number.POSITIVE_INFINITY);
    rig.settle();
    expect(rig.log.filter((line) => line === 'handle start')).toHaveLength(11);
    expect(rig.log.at(-1)).toBe('fatal Error: disk is full');
  });

  it('a host never ends the process because its store has lost its files', () => {
    const rig = new Rig({ isStoreMissing: () => true });
    failCommits(rig, 30);
    rig.settle();
    expect(rig.log.at(-1)).toBe('commit');
    expect(rig.logEvents.filter(({ level }) => level === 'alarm')).toEqual([]);
  });

  it('a successful commit resets the failure count', () => {
    const rig = new Rig().started();
    for (let i = 0; i < 30; i++) {
      failCommits(rig, 1);
      rig.host.deliver({ kind: 'asked', id: i });
      rig.settle();
    }
    expect(rig.log.filter((line) => line.startsWith('fatal'))).toEqual([]);
  });
});

describe('a machine that throws', () => {
  // @rule 20
  it('a throw before any mutation drops only that event, and the rest of the group commits', () => {
    const rig = new Rig().started();
    rig.script = (event) => {
      if (event.kind === 'message' && event.message.kind === 'read') throw new Error('poison');
      return [logEffect('fine')];
    };
    rig.arrive(heartbeat(1), read(5), heartbeat(2));
    rig.settle();
    expect(rig.log).toEqual([
      'begin',
      'handle heartbeat',
      'handle read',
      'log event_dropped',
      'handle heartbeat',
      'commit',
      'log fine',
      'log fine',
      'send refused to circlet.test.reply.p',
    ]);
    expect(rig.frames[0]?.messages).toEqual([{ kind: 'refused', id: 5, reason: 'internal', monoMs: 1000 }]);
    expect(rig.frames[0]?.header.toBoot).toBe(PEER.boot);
    expect(rig.boots).toEqual([bootOf(0)]);
  });

  it('a throw on an event that is not a replica request sends no refusal', () => {
    const rig = new Rig().started();
    rig.script = () => {
      throw new Error('poison');
    };
    rig.arrive(heartbeat(1));
    rig.host.deliver({ kind: 'asked', id: 3 });
    rig.settle();
    expect(rig.frames).toEqual([]);
    expect(rig.log.filter((line) => line === 'log event_dropped')).toHaveLength(2);
  });

  // @rule 20
  it('a throw after a mutation discards the machine and the whole commit group', () => {
    const rig = new Rig().started();
    rig.script = (event, machine) => {
      if (event.kind !== 'asked') return [logEffect('fine')];
      machine.mutations++;
      throw new Error('half done');
    };
    rig.arrive(heartbeat(1));
    rig.host.deliver({ kind: 'asked', id: 3 });
    rig.settle();
    expect(rig.log.slice(0, 6)).toEqual([
      'begin',
      'handle heartbeat',
      'handle asked 3',
      'log machine_discarded',
      'rollback',
      'discarded',
    ]);
    expect(rig.log).not.toContain('log event_dropped');
    expect(rig.boots).toHaveLength(2);
  });

  it.each([
    { logged: 'machine_discarded', mutations: 1 },
    { logged: 'event_dropped', mutations: 0 },
  ])('$logged has the stack and the kind of event, and nothing of its key', ({ logged, mutations }) => {
    const rig = new Rig().started();
    rig.script = function faultyHandler(event, machine) {
      if (event.kind !== 'message') return [];
      machine.mutations += mutations;
      throw new TypeError('poison');
    };
    rig.arrive(read(1));
    rig.settle();
    const fields = {
      error: 'TypeError: poison',
      stack: expect.stringMatching(/faultyHandler.*host\.test\.ts:\d+/),
      during: 'message read',
    };
    expect(rig.logEvents).toEqual([{ level: 'alarm', event: logged, fields }]);

    failCommits(rig, 1);
    rig.host.deliver({ kind: 'asked', id: 1 });
    rig.settle();
    expect(rig.logEvents.at(-1)).toMatchObject({ fields: { during: 'commit' } });
  });

  it('a fatal error discards the machine even without a mutation', () => {
    const rig = new Rig().started();
    rig.isFatal = () => true;
    rig.script = () => {
      throw new Error('disk I/O error');
    };
    rig.arrive(read(1));
    rig.settle();
    expect(rig.log.at(-1)).toBe('fatal Error: disk I/O error');
    expect(rig.frames).toEqual([]);
  });
});

const huge = (id: number): Message => ({ ...merge(id), singleAttempt: ['too short'] });

describe('an unsendable message', () => {
  it('an unencodable message becomes a refusal to the coordinator, and the other effects are performed', () => {
    const rig = new Rig().started();
    rig.script = () => [
      sendTo('p', heartbeat(1)),
      sendTo('p', huge(2)),
      sendTo('p', heartbeat(3)),
      logEffect('fine'),
    ];
    rig.arrive(heartbeat(0));
    rig.settle();
    expect(rig.frames.flatMap(({ messages }) => messages)).toEqual([
      heartbeat(1),
      { kind: 'refused', id: 2, reason: 'internal', monoMs: 1000 },
      heartbeat(3),
    ]);
    expect(rig.events()).toEqual(['message_unsendable', 'fine']);
  });

  it('a message larger than a frame becomes a refusal, and the other messages are sent', () => {
    const rig = new Rig().started();
    rig.script = () => [
      sendTo('p', merge(2, FRAME_BYTES_MAX - 20)),
      sendTo('p', merge(3, 2_000_000)),
      sendTo('p', heartbeat(1)),
    ];
    rig.arrive(heartbeat(0));
    rig.settle();
    expect(rig.frames.flatMap(({ messages }) => messages.map(({ kind }) => kind))).toEqual([
      'refused',
      'refused',
      'heartbeat',
    ]);
  });
});

describe('a full inbox', () => {
  it('a full inbox refuses replica requests as busy at once, but still queues other messages', () => {
    const rig = new Rig().started();
    for (let id = 0; id < 8192; id++) rig.host.deliver({ kind: 'asked', id });
    rig.arrive(read(1), merge(2), heartbeat(3));
    expect(rig.frames.flatMap(({ messages }) => messages)).toEqual([
      { kind: 'refused', id: 1, reason: 'busy', monoMs: 1000 },
      { kind: 'refused', id: 2, reason: 'busy', monoMs: 1000 },
    ]);
    expect(rig.frames[0]?.header.toBoot).toBe(PEER.boot);
    rig.forget();
    rig.settle();
    expect(rig.log.filter((line) => line.startsWith('handle')).slice(0, 1)).toEqual(['handle heartbeat']);
    rig.arrive(read(4));
    rig.settle();
    expect(rig.log.at(-2)).toBe('handle read');
  });

  it.each([
    { kind: 'treeRows', rows: [] },
    { kind: 'treeNodes', hashes: [], readsInSlices: undefined },
  ] as const)('a burst of $kind takes at most half of the inbox, so a read is still served', (fields) => {
    const rig = new Rig().started();
    const message = { vnode: 0, level: 1, index: 0, full: false, ...fields };
    for (let i = 0; i < 5; i++) rig.arrive(...Array.from({ length: 4000 }, () => message));
    rig.arrive(read(1));
    rig.settle();
    expect(rig.log.filter((line) => line === 'handle read')).toHaveLength(1);
    expect(rig.log.filter((line) => line === `handle ${fields.kind}`)).toHaveLength(4096);
    expect(new Set(rig.events())).toEqual(new Set(['repair_shed']));
  });

  it('a request for rows, which a refill or a repair may wait for, outlasts a burst of a Merkle descent', () => {
    const rig = new Rig().started();
    const descent = { kind: 'treeRows', vnode: 0, level: 1, index: 0, full: false, rows: [] } as const;
    for (let i = 0; i < 2; i++) rig.arrive(...Array.from({ length: 2048 }, () => descent));
    rig.arrive(descent, { kind: 'rowsRequest', id: 1, prefixes: [1] });
    rig.settle();
    expect(rig.events()).toEqual(['repair_shed']);
    expect(rig.log).toContain('handle rowsRequest');
  });

  it('the inbox has a hard limit for all other messages too', () => {
    const rig = new Rig().started();
    for (let i = 0; i < 5; i++) rig.arrive(...Array.from({ length: 4000 }, (_, id) => heartbeat(id)));
    rig.settle();
    expect(rig.log.filter((line) => line === 'handle heartbeat')).toHaveLength(16_384);
    expect(rig.events()).toContain('bad_frame');
  });

  it('the inbox is limited by bytes as well as by count', () => {
    const rig = new Rig().started();
    for (let id = 0; id < 70; id++) rig.arrive(merge(id, 1_000_000));
    const shed = rig.frames.flatMap(({ messages }) => messages);
    expect(shed.length).toBeGreaterThan(0);
    expect(shed.length).toBeLessThan(6);
  });

  // Under load the inbox never empties, so the bytes of handled events must be released anyway.
  it('the inbox releases the bytes of handled events even if it never empties', () => {
    const rig = new Rig().started();
    for (let i = 0; i < 100; i++) {
      for (let k = 0; k < 520; k++) rig.host.deliver({ kind: 'asked', id: k });
      rig.arrive(merge(i, 900_000));
      rig.defer();
    }
    expect(rig.frames).toEqual([]);
  });
});

describe('undelivered frames', () => {
  it('an undelivered report for an earlier boot does not reach the rebuilt machine', () => {
    const rig = new Rig().started();
    const seen: unknown[] = [];
    rig.script = (event, machine) => {
      if (event.kind === 'undelivered') seen.push(event);
      if (event.kind !== 'asked') return [];
      if (event.id === 2) {
        machine.mutations++;
        throw new Error('half done');
      }
      return [{ kind: 'send', to: toP, message: heartbeat(event.id) }];
    };
    for (const id of [1, 2, 3]) {
      rig.host.deliver({ kind: 'asked', id });
      rig.settle();
    }
    expect(rig.boots).toHaveLength(2);
    rig.bus.undelivered(rig.frames[0]?.token ?? -1);
    rig.settle();
    expect(seen).toEqual([]);
  });

  it("an undelivered report gives the machine the frame's receiver and request ids", () => {
    const rig = new Rig().started();
    const seen: unknown[] = [];
    rig.script = (event) => {
      if (event.kind === 'undelivered') seen.push(event);
      return event.kind === 'message'
        ? [sendTo('p', read(11)), sendTo('p', merge(12)), sendTo('q', read(13))]
        : [];
    };
    rig.arrive(heartbeat(0));
    rig.settle();
    rig.bus.undelivered(rig.frames[0]?.token ?? -1);
    rig.bus.undelivered(99_999);
    rig.settle();
    expect(seen).toEqual([{ kind: 'undelivered', to: toP, ids: [11, 12] }]);
  });
});

describe('timers', () => {
  it('timers fire once, when due, in time order', () => {
    const rig = new Rig().started();
    rig.script = (event) =>
      event.kind === 'asked' ? [later(30, 'c'), later(10, 'a'), later(20, 'b'), later(10, 'A')] : [];
    rig.host.deliver({ kind: 'asked', id: 0 });
    rig.settle();
    rig.pass(9);
    expect(rig.log.filter((line) => line.includes('timer'))).toEqual([]);
    rig.pass(1);
    expect(rig.log.filter((line) => line.includes('timer'))).toEqual(['handle timer a', 'handle timer A']);
    rig.pass(1000);
    expect(rig.log.filter((line) => line.includes('timer')).slice(2)).toEqual([
      'handle timer b',
      'handle timer c',
    ]);
  });

  it('a timer that is due before a pending one fires first', () => {
    const rig = new Rig().started();
    rig.script = (event) => {
      if (event.kind === 'asked') return [later(100, 'slow')];
      return event.kind === 'timer' && event.timer !== 'end'
        ? [later(event.timer === 'slow' ? 1 : 500, event.timer === 'slow' ? 'quick' : 'end')]
        : [];
    };
    rig.host.deliver({ kind: 'asked', id: 0 });
    rig.settle();
    rig.pass(50);
    rig.script = (event) => (event.kind === 'message' ? [later(5, 'sooner')] : []);
    rig.arrive(heartbeat(1));
    rig.settle();
    rig.pass(2000);
    expect(rig.log.filter((line) => line.includes('timer'))).toEqual([
      'handle timer sooner',
      'handle timer slow',
    ]);
  });

  it('a commit group handles due timers even if the alarm is late', () => {
    const rig = new Rig().started();
    rig.script = (event) => (event.kind === 'asked' ? [later(10, 't')] : []);
    rig.host.deliver({ kind: 'asked', id: 0 });
    rig.settle();
    rig.nowMs += 50;
    rig.arrive(heartbeat(1));
    rig.settle();
    expect(rig.log.slice(-4)).toEqual(['begin', 'handle heartbeat', 'handle timer t', 'commit']);
  });

  it("a rebuilt machine's timers fire although an old alarm is still set", () => {
    const rig = new Rig().started();
    rig.script = () => [later(1000, 'old')];
    rig.host.deliver({ kind: 'asked', id: 0 });
    rig.settle();
    rig.script = (event) => (event.kind === 'start' ? [later(5, 'soon'), later(5000, 'late')] : []);
    rig.commits = () => {
      rig.commits = () => undefined;
      throw new Error('x');
    };
    rig.host.deliver({ kind: 'asked', id: 1 });
    rig.settle();
    rig.pass(10_000);
    expect(rig.log.filter((line) => line.includes('timer'))).toEqual([
      'handle timer soon',
      'handle timer late',
    ]);
  });
});

describe('stopping', () => {
  it('a stopping host handles the queued events, sends their responses, and accepts nothing more', () => {
    const rig = new Rig().started();
    rig.script = () => [sendTo('p', heartbeat(1)), later(5, 't')];
    for (let id = 0; id < 1000; id++) rig.host.deliver({ kind: 'asked', id });
    rig.host.stop();
    expect(rig.log.filter((line) => line.startsWith('handle asked'))).toHaveLength(1000);
    // The final event is `stop`.
    expect(rig.log.filter((line) => line.startsWith('handle')).at(-1)).toBe('handle stop');
    expect(rig.frames.flatMap(({ messages }) => messages)).toHaveLength(1001);
    rig.forget();
    rig.arrive(read(1));
    rig.bus.connected(false);
    rig.host.deliver({ kind: 'asked', id: 1 });
    rig.settle();
    rig.pass(100);
    expect(rig.log).toEqual([]);
  });

  it('a stopping host handles nothing more after a fatal store error', () => {
    const rig = new Rig().started();
    rig.isFatal = () => true;
    rig.commits = () => {
      rig.commits = () => undefined;
      throw new Error('disk I/O error');
    };
    rig.script = () => [sendTo('p', heartbeat(1))];
    for (let id = 0; id < 1500; id++) rig.host.deliver({ kind: 'asked', id });
    rig.host.stop();
    expect(rig.log.filter((line) => line === 'begin')).toHaveLength(1);
    expect(rig.frames).toEqual([]);
  });
});

describe('foreign and malformed frames', () => {
  const good = frameOf(PEER, read(1), heartbeat(2));

  it.each([
    [
      'from another cluster',
      frameOf({ ...PEER, cluster: 'another!' }, read(1)),
      { reason: 'wrong_cluster', role: 'coordinator', name: 'p' },
    ],
    [
      'of another protocol version',
      Uint8Array.of(99, ...good.subarray(1)),
      { reason: 'unknown protocol version' },
    ],
    ['empty', new Uint8Array(0), { reason: 'truncated' }],
    ['cut short', good.subarray(0, -10), { reason: 'truncated' }],
    ['with trailing bytes', Uint8Array.of(...good, 7), { reason: 'checksum mismatch' }],
    ['with a flipped bit', flipped(good, -10), { reason: 'checksum mismatch' }],
    ['above the size limit', new Uint8Array(2_000_000), { reason: 'frame too large' }],
  ])('a bad frame (%s) is counted and none of its messages is handled', (_, bytes, fields) => {
    const rig = new Rig().started();
    rig.bus.frame(bytes);
    rig.settle();
    expect(rig.logEvents).toEqual([{ level: 'warn', event: 'bad_frame', fields }]);
    expect(rig.log).toEqual(['log bad_frame']);
    // A bad frame does not use up its number.
    rig.bus.frame(good);
    rig.settle();
    expect(rig.log).toContain('handle read');
  });

  it('frames with counters above 2^53 or lengths beyond the frame are refused', () => {
    const rig = new Rig().started();
    const evil = [
      [8, 9, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0],
      [7, 3, 0, 0, 0, 1, 200, 1],
      [14, 5, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f],
      [8, 0xff, 0xff, 0xff, 0xff],
    ];
    evil.forEach((body, number) =>
      rig.bus.frame(withChecksum(contentOf(frameOf({ ...PEER, number })), Uint8Array.from(body))),
    );
    rig.settle();
    expect(rig.events()).toEqual(['bad_frame', 'bad_frame', 'bad_frame', 'bad_frame']);
  });

  it('unknown messages in a frame are skipped and the others are handled', () => {
    const rig = new Rig().started();
    const head = contentOf(frameOf(PEER));
    const message = contentOf(frameOf(PEER, heartbeat(5))).subarray(head.length);
    rig.bus.frame(withChecksum(head, Uint8Array.of(250, 2, 0, 0, 0, 1, 2), message));
    rig.settle();
    expect(rig.log).toEqual(['begin', 'handle heartbeat', 'commit']);
  });

  it('arbitrary bytes from the bus never make the host throw', async () => {
    const damaged = fc
      .tuple(fc.nat(), fc.nat({ max: 255 }), fc.nat())
      .map(([at, byte, cut]) =>
        good.with(at % good.length, byte).subarray(0, cut % 3 === 0 ? cut % good.length : undefined),
      );
    await fc.assert(
      fc.property(
        fc.array(fc.oneof(damaged, fc.uint8Array({ maxLength: 200 })), { maxLength: 20 }),
        (frames) => {
          const rig = new Rig().started();
          for (const bytes of frames) rig.bus.frame(bytes);
          rig.settle();
          rig.forget();
          // Use another sender, whose frame numbers the corruption has not touched.
          rig.bus.frame(frameOf({ ...PEER, boot: 'ANOTHERPEER' }, read(1), heartbeat(2)));
          rig.settle();
          expect(rig.log).toEqual(['begin', 'handle read', 'handle heartbeat', 'commit']);
        },
      ),
      { numRuns: 400 },
    );
  });
});

describe('a frame for an earlier boot', () => {
  const stale = frameOf({ ...PEER, role: 'storage', toBoot: 'earlierlife' }, heartbeat(1));

  it('a coordinator drops a frame for an earlier boot', () => {
    const rig = new Rig({}, 'coordinator').started();
    rig.bus.frame(stale);
    rig.settle();
    expect(rig.log).toEqual([]);
    rig.bus.frame(frameOf({ ...PEER, role: 'storage', toBoot: bootOf(0), number: 1 }, heartbeat(1)));
    rig.bus.frame(frameOf({ ...PEER, role: 'storage', toBoot: undefined, number: 2 }, heartbeat(1)));
    rig.settle();
    expect(rig.log.filter((line) => line === 'handle heartbeat')).toHaveLength(2);
  });

  it("a storage node's machine receives a frame for an earlier boot, so that it can report its new boot id", () => {
    const rig = new Rig().started();
    rig.bus.frame(stale);
    rig.settle();
    expect(rig.log).toContain('handle heartbeat');
  });
});

it.each([
  ['coordinator', 'request', true],
  ['coordinator', 'peer', false],
  ['coordinator', 'reply', false],
  ['storage', 'peer', true],
  ['storage', 'reply', true],
  ['storage', 'request', false],
  ['storage', 'discover', false],
] as const)('a frame from a %s on the %s channel is handled: %s', (role, channel, isHandled) => {
  const rig = new Rig().started();
  rig.bus.frame(frameOf({ ...PEER, role, toBoot: undefined }, read(1)), channel);
  rig.settle();
  expect(rig.log.includes('handle read')).toEqual(isHandled);
  expect(rig.events()).toEqual(isHandled ? [] : ['bad_frame']);
});

describe('duplicate frames (rule 14)', () => {
  const handled = (rig: Rig) => rig.log.filter((line) => line.startsWith('handle'));
  const frame = frameOf(PEER, read(1), merge(2));

  it('a duplicate frame is dropped without a response', () => {
    const rig = new Rig().started();
    rig.script = () => [sendTo('p', heartbeat(9))];
    for (let i = 0; i < 3; i++) rig.bus.frame(frame);
    rig.settle();
    rig.bus.frame(frame.slice());
    rig.settle();
    expect(handled(rig)).toEqual(['handle read', 'handle merge']);
    expect(rig.frames).toHaveLength(1);
    expect(rig.logEvents).toEqual([]);
  });

  it.each([1, 1000, 65_535, 65_536, 200_000])(
    'a duplicate frame is dropped when the frame numbers have advanced by %i',
    (others) => {
      const rig = new Rig().started();
      rig.bus.frame(frame);
      const other = frameOf({ ...PEER, number: others });
      for (let number = 1; number < others; number += 50) rig.bus.frame(frameOf({ ...PEER, number }));
      rig.bus.frame(other);
      rig.settle();
      rig.bus.frame(frame);
      rig.settle();
      expect(handled(rig)).toEqual(['handle read', 'handle merge']);
    },
  );

  it('a duplicate of a frame refused as busy is dropped, since its client may have been told that nothing was done', () => {
    const rig = new Rig().started();
    for (let id = 0; id < 8192; id++) rig.host.deliver({ kind: 'asked', id });
    rig.bus.frame(frame);
    rig.settle();
    expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([
      { reason: 'busy', id: 1 },
      { reason: 'busy', id: 2 },
    ]);
    rig.forget();
    rig.bus.frame(frame);
    rig.settle();
    expect(rig.log).toEqual([]);
  });

  it('a duplicate of a frame that the machine refused is dropped', () => {
    const rig = new Rig().started();
    rig.script = (event) =>
      event.kind === 'message' && event.message.kind === 'merge'
        ? [sendTo('p', { kind: 'refused', id: 2, reason: 'not_ready', monoMs: 0 })]
        : [];
    rig.bus.frame(frame);
    rig.settle();
    rig.script = () => [sendTo('p', heartbeat(9))];
    rig.bus.frame(frame);
    rig.settle();
    expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([{ reason: 'not_ready' }]);
  });

  it('a duplicate frame is dropped even if the original made the machine throw or be discarded', () => {
    const rig = new Rig().started();
    rig.script = (_, machine) => {
      machine.mutations += rig.boots.length - 1;
      throw new Error('poison');
    };
    rig.bus.frame(frame);
    rig.settle();
    expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([
      { reason: 'internal', id: 1 },
      { reason: 'internal', id: 2 },
    ]);
    rig.script = (event) => {
      if (event.kind !== 'message') return [];
      throw new Error('poison');
    };
    failCommits(rig, 1);
    const second = frameOf({ ...PEER, number: 1 }, merge(3));
    rig.bus.frame(second);
    rig.settle();
    expect(rig.boots).toHaveLength(2);
    rig.script = () => [sendTo('p', heartbeat(9))];
    rig.forget();
    rig.bus.frame(frame);
    rig.bus.frame(second);
    rig.settle();
    expect(rig.log).toEqual([]);
  });

  it("a damaged frame number does not make its sender's next frames look like duplicates", () => {
    const rig = new Rig().started();
    const checksum = frameOf({ ...PEER, number: 2 ** 15 }, read(1)).subarray(-CHECKSUM_BYTES);
    const damaged = contentOf(frameOf({ ...PEER, number: 2 ** 15 + 2 ** 20 }, read(1)));
    rig.bus.frame(Uint8Array.of(...damaged, ...checksum));
    rig.bus.frame(frameOf({ ...PEER, number: 2 ** 15 + 1 }, read(2)));
    rig.settle();
    expect(rig.log).toEqual(['log bad_frame', 'begin', 'handle read', 'commit']);
  });

  // A new process has no replay window. The request is for the previous boot, so the machine refuses it.
  it('a duplicate that reaches a restarted node carries the old boot id, so the machine can refuse it as wrong_boot', () => {
    const first = new Rig().started();
    first.bus.frame(frame);
    first.settle();
    const second = new Rig({
      identity: { cluster: 'test', clusterMark: MARK, role: 'storage', name: 'n', boot: 'boot-later0' },
    }).started();
    second.script = (event) => {
      if (event.kind !== 'message') return [];
      const isMine = event.from.toBoot === second.host.boot;
      return isMine ? [] : [sendTo('p', { kind: 'refused', id: 1, reason: 'wrong_boot', monoMs: 0 })];
    };
    second.bus.frame(frame);
    second.settle();
    expect(second.frames.flatMap(({ messages }) => messages)).toMatchObject([
      { reason: 'wrong_boot' },
      { reason: 'wrong_boot' },
    ]);
  });

  it('frames with the same number from different senders or boots are not duplicates', () => {
    const rig = new Rig().started();
    for (let number = 0; number < 100; number++) {
      for (const [name, boot] of [
        ['p', 'PEERPEERPEE'],
        ['p', 'PEERSNEXTLI'],
        ['q', 'QUEERPEERQQ'],
      ] as const)
        rig.bus.frame(frameOf({ ...PEER, name, boot, number }, heartbeat(number)));
    }
    rig.settle();
    expect(handled(rig)).toHaveLength(300);
  });

  it('frames from another cluster do not use up frame numbers', () => {
    const rig = new Rig().started();
    rig.bus.frame(frameOf({ ...PEER, cluster: 'another!' }, read(1)));
    rig.bus.frame(frameOf({ ...PEER, cluster: 'another!', number: 99_999_999 }, read(1)));
    rig.bus.frame(frame);
    rig.settle();
    expect(handled(rig)).toEqual(['handle read', 'handle merge']);
  });

  it('among reordered and duplicated frames, each is handled exactly once', async () => {
    const order = fc.uniqueArray(fc.nat({ max: 60_000 }), { minLength: 1, maxLength: 200, size: 'max' });
    await fc.assert(
      fc.property(order, fc.iterator(fc.nat(), { minLength: Infinity }), (numbers, picks) => {
        const rig = new Rig().started();
        const repeats = numbers.flatMap((number, i) => {
          const again = numbers[Number(picks.next().value) % (i + 1)] ?? number;
          return [number, again];
        });
        for (const number of repeats) rig.bus.frame(frameOf({ ...PEER, number }, heartbeat(number)));
        rig.settle();
        expect(handled(rig)).toHaveLength(numbers.length);
      }),
      { numRuns: 50 },
    );
  });

  it('a host numbers its frames uniquely across commit groups and rebuilds', () => {
    const rig = new Rig().started();
    const numbers = new Set<string>();
    rig.script = (event) =>
      event.kind === 'asked' ? [sendTo('p', heartbeat(event.id)), sendTo('q', heartbeat(event.id))] : [];
    for (let id = 0; id < 300; id++) {
      if (id % 50 === 49) failCommits(rig, 1);
      rig.host.deliver({ kind: 'asked', id });
      rig.settle();
    }
    for (const { header } of rig.frames) numbers.add(`${header.boot} ${header.number}`);
    expect(rig.boots).toHaveLength(7);
    expect(rig.frames.length).toBe(2 * (300 - 6));
    expect(numbers.size).toBe(rig.frames.length);
  });
});

describe('a host observer', () => {
  const traced: Message = { kind: 'traced', traceId: 't'.repeat(16), spanId: 's'.repeat(8) };

  it('an observer sees trace contexts and commit groups, and its trace context precedes the message', () => {
    const observed: string[] = [];
    const rig = new Rig({
      observer: {
        isInterested: true,
        onTraced: (message) => observed.push(`traced ${message.kind}`),
        traceFor: (message) => (message.kind === 'merge' ? traced : undefined),
        onCommit: ({ events, effects }) => observed.push(`committed ${events.length} ${effects.length}`),
      },
    }).started();
    observed.length = 0;
    rig.script = (event) =>
      event.kind === 'message' ? [sendTo('p', merge(8)), sendTo('p', heartbeat(9))] : [];
    rig.arrive(traced, read(1));
    rig.settle();
    expect(observed).toEqual(['traced read', 'committed 1 2']);
    expect(rig.frames[0]?.messages.map(({ kind }) => kind)).toEqual(['traced', 'merge', 'heartbeat']);
  });

  it('a trace context shares a frame with its message, even when that message starts a new frame', () => {
    const rig = new Rig({
      observer: {
        isInterested: false,
        onTraced: () => undefined,
        traceFor: () => traced,
        onCommit: () => undefined,
      },
    }).started();
    // A frame holds 1 MB, so two of these do not fit in one.
    const large = (id: number): Message => ({ ...merge(id), state: new Uint8Array(600_000) });
    rig.script = (event) => (event.kind === 'message' ? [sendTo('p', large(8)), sendTo('p', large(9))] : []);
    rig.arrive(read(1));
    rig.settle();
    expect(rig.frames).toHaveLength(2);
    for (const { messages } of rig.frames)
      expect(messages.slice(0, 2).map(({ kind }) => kind)).toEqual(['traced', 'merge']);
  });

  it('without an observer, trace contexts are dropped before they reach the machine', () => {
    const rig = new Rig().started();
    rig.arrive(traced, read(1));
    rig.settle();
    expect(rig.log.filter((line) => line.startsWith('handle'))).toEqual(['handle read']);
  });
});
