import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeFrame } from '../protocol/frame.ts';
import { FRAME_BYTES_MAX, FRAME_MESSAGES_MAX } from '../protocol/limits.ts';
import { NO_TOPOLOGY } from '../ring/topology.ts';
import { Outbox } from './outbox.ts';
import { Traffic } from './traffic.ts';
import { heartbeat, MARK, merge, type SentFrame, toP } from '../../testing/host-rig.ts';

function outbox(role: 'storage' | 'coordinator' = 'storage'): {
  readonly box: Outbox;
  readonly frames: SentFrame[];
} {
  const frames: SentFrame[] = [];
  const box = new Outbox(
    { cluster: 'test', clusterMark: MARK, role, name: 'n', boot: 'boot-000000' },
    {
      payloadBytesMax: 1024 * 1024,
      listen: () => undefined,
      send: (subject, bytes, token) =>
        frames.push({ subject, ...decodeFrame(bytes), bytes: bytes.length, token }),
    },
    new Traffic(),
  );
  return { box, frames };
}

const ids = (frame: SentFrame | undefined) =>
  frame?.messages.map((message) => ('id' in message ? message.id : undefined));

describe('Outbox', () => {
  it('an outbox packs all messages for one receiver into one frame, in order, and sends it on flush', () => {
    const { box, frames } = outbox();
    box.add(toP, heartbeat(1));
    box.add({ role: 'storage', name: 'b' }, heartbeat(2));
    box.add(toP, heartbeat(3));
    expect(frames).toEqual([]);
    box.flush();
    expect(frames.map(ids)).toEqual([[1, 3], [2]]);
    box.flush();
    expect(frames).toHaveLength(2);
  });

  it('an outbox uses separate frames for different boots of one receiver', () => {
    const { box, frames } = outbox();
    box.add({ ...toP, boot: 'AAAAAAAAAAA' }, heartbeat(1));
    box.add({ ...toP, boot: 'BBBBBBBBBBB' }, heartbeat(2));
    box.add(toP, heartbeat(3));
    box.flush();
    expect(frames.map(({ header }) => header.toBoot)).toEqual(['AAAAAAAAAAA', 'BBBBBBBBBBB', undefined]);
  });

  it('a frame header names the sender and the epoch at the time the frame was begun', () => {
    const { box, frames } = outbox();
    box.add(toP, heartbeat(1));
    box.setEpoch(4, 'x'.repeat(16));
    box.add(toP, heartbeat(2));
    box.setEpoch(4, 'x'.repeat(16));
    box.add(toP, heartbeat(3));
    box.flush();
    expect(frames.map(ids)).toEqual([[1], [2, 3]]);
    const sender = { cluster: MARK, role: 'storage', name: 'n', boot: 'boot-000000', toBoot: undefined };
    expect(frames.map(({ header }) => header)).toEqual([
      { ...sender, number: 0, epoch: 0, topology: NO_TOPOLOGY },
      { ...sender, number: 1, epoch: 4, topology: 'x'.repeat(16) },
    ]);
  });

  it('an outbox derives subjects from the cluster, roles and names alone', () => {
    const { box, frames } = outbox();
    box.add(toP, heartbeat(1));
    box.add({ role: 'storage', name: 'b' }, heartbeat(1));
    box.add({ role: 'storage', name: '*' }, heartbeat(1));
    box.flush();
    const asCoordinator = outbox('coordinator');
    asCoordinator.box.add({ role: 'storage', name: 'b' }, heartbeat(1));
    asCoordinator.box.flush();
    expect([...frames, ...asCoordinator.frames].map(({ subject }) => subject)).toEqual([
      'circlet.test.reply.p',
      'circlet.test.peer.b',
      'circlet.test.discover',
      'circlet.test.request.b',
    ]);
  });

  it('an outbox drops unsent messages on discard and keeps working', () => {
    const { box, frames } = outbox();
    box.add(toP, heartbeat(1));
    box.discard();
    box.flush();
    expect(frames).toEqual([]);
    box.add(toP, heartbeat(2));
    box.flush();
    expect(frames.map(ids)).toEqual([[2]]);
  });
});

describe('full frames', () => {
  it('a full frame is sent at once, and the next message starts another', () => {
    const { box, frames } = outbox();
    for (let id = 0; id < 5; id++) box.add(toP, merge(id, 400_000));
    expect(frames.map(ids)).toEqual([
      [0, 1],
      [2, 3],
    ]);
    box.flush();
    expect(frames.map(ids)).toEqual([[0, 1], [2, 3], [4]]);
  });

  it('an outbox keeps frames within the size limit and loses no message', async () => {
    const sizes = fc.array(fc.oneof(fc.nat({ max: 100 }), fc.nat({ max: 600_000 }), fc.constant(1_031_000)), {
      maxLength: 30,
    });
    await fc.assert(
      fc.property(sizes, (bytes) => {
        const { box, frames } = outbox();
        bytes.forEach((size, id) => box.add(toP, merge(id, size)));
        box.flush();
        for (const frame of frames) expect(frame.bytes).toBeLessThanOrEqual(FRAME_BYTES_MAX);
        expect(frames.flatMap((frame) => ids(frame) ?? [])).toEqual(bytes.map((_, id) => id));
      }),
      { numRuns: 60 },
    );
  });

  it('a frame holds at most 4096 messages', () => {
    const { box, frames } = outbox();
    for (let id = 0; id < FRAME_MESSAGES_MAX + 1; id++) box.add(toP, heartbeat(id));
    box.flush();
    expect(frames.map(({ messages }) => messages.length)).toEqual([FRAME_MESSAGES_MAX - 1, 2]);
  });

  it('an unencodable message leaves the open frame intact', () => {
    const { box, frames } = outbox();
    box.add(toP, heartbeat(1));
    expect(() => box.add(toP, { ...merge(2), singleAttempt: ['too short'] })).toThrow(RangeError);
    expect(() => box.add(toP, merge(3, FRAME_BYTES_MAX - 20))).toThrow(RangeError);
    box.add(toP, heartbeat(4));
    box.flush();
    expect(frames.flatMap((frame) => ids(frame) ?? [])).toEqual([1, 4]);
  });
});

describe('undelivered frames', () => {
  it("an outbox looks up a sent frame's receiver and request ids by its number, and a heartbeat is no request", () => {
    const { box, frames } = outbox('coordinator');
    const b = { role: 'storage' as const, name: 'b', boot: 'BBBBBBBBBBB' };
    for (const id of [7, 8]) box.add(b, merge(id, 600_000));
    box.add(toP, heartbeat(9));
    box.flush();
    const found = frames.map(({ token }) => box.sent(token));
    expect(found.map((sent) => sent?.ids)).toEqual([[7], [8], []]);
    expect(found[0]?.to).toEqual(b);
  });

  it("a frame's token is the unique number in its header", async () => {
    const step = fc.oneof(
      fc.record({
        to: fc.constantFrom('p', 'q', 'r'),
        boot: fc.constantFrom(undefined, 'AAAAAAAAAAA'),
        bytes: fc.oneof(fc.constant(0), fc.constant(600_000), fc.constant(FRAME_BYTES_MAX)),
      }),
      fc.constantFrom('flush', 'discard', 'epoch'),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
        const { box, frames } = outbox();
        steps.forEach((action, id) => {
          if (action === 'flush') box.flush();
          else if (action === 'discard') box.discard();
          else if (action === 'epoch') box.setEpoch(id, 'x'.repeat(16));
          else {
            const add = () =>
              box.add({ role: 'coordinator', name: action.to, boot: action.boot }, merge(id, action.bytes));
            if (action.bytes === FRAME_BYTES_MAX) expect(add).toThrow(RangeError);
            else add();
          }
        });
        box.flush();
        expect(new Set(frames.map(({ header }) => header.number)).size).toBe(frames.length);
        for (const frame of frames) {
          expect(frame.token).toBe(frame.header.number);
          expect(box.sent(frame.token)?.ids).toEqual(ids(frame));
        }
      }),
      { numRuns: 60 },
    );
  });

  it('an outbox forgets a frame after 4096 later ones and never confuses it with them', () => {
    const { box, frames } = outbox();
    const one = () => {
      box.add(toP, merge(frames.length, 1));
      box.flush();
    };
    for (let i = 0; i < 4096; i++) one();
    expect(box.sent(0)?.ids).toEqual([0]);
    one();
    expect(box.sent(0)).toBeUndefined();
    expect(box.sent(4096)?.ids).toEqual([4096]);
    for (const number of [-1, 5000, Number.NaN, 0.5]) expect(box.sent(number)).toBeUndefined();
  });
});
