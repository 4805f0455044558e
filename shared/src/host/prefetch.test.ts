import { expect, it } from 'vitest';
import { bootOf, frameOf, heartbeat, merge, PEER, read, Rig } from '../../testing/host-rig.ts';

/** Returns a host whose prefetch holds up to `heldMax` requests. */
function prefetching(heldMax = 2) {
  const held: (() => void)[] = [];
  const handled: string[] = [];
  const releaseAll = () => {
    for (const release of held.splice(0)) release();
  };
  const rig = new Rig({
    prefetch: {
      isActive: true,
      admit: (_, release) => held.length < heldMax && held.push(release) > 0,
      releaseAll,
    },
  }).started();
  rig.script = (event) => {
    handled.push(event.kind === 'message' ? event.message.kind : event.kind);
    return [];
  };
  return { rig, handled, releaseAll };
}

it('a host handles a request whose row was loading after later messages, and right after its allowance', () => {
  const { rig, handled, releaseAll } = prefetching();
  rig.arrive({ kind: 'allowance', readId: 1, bytes: 9 }, read(1), heartbeat(2));
  rig.settle();
  releaseAll();
  rig.settle();
  expect(handled.slice(-3)).toEqual(['heartbeat', 'allowance', 'read']);
});

it('a host refuses a request that cannot wait for its row, and handles those that wait before it stops', () => {
  const { rig, handled } = prefetching();
  rig.arrive(read(1), read(2), read(3));
  rig.host.stop();
  expect(handled).toEqual(['read', 'read', 'stop']);
  expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([{ id: 3, reason: 'busy' }]);
});

it('a host keeps half of its prefetch for the copies of writes that a lead has applied', () => {
  const { rig, releaseAll } = prefetching(1_024);
  for (let id = 1; id <= 513; id++) rig.arrive(read(id));
  rig.arrive(merge(514));
  releaseAll();
  rig.arrive(read(515));
  expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([{ id: 513, reason: 'busy' }]);
});

// @rule 14
it('an overloaded host refuses a request for an earlier boot as wrong_boot, because that boot may have applied it', () => {
  const { rig } = prefetching(0);
  rig.bus.frame(frameOf({ ...PEER, toBoot: bootOf(9) }, merge(1)));
  expect(rig.frames.flatMap(({ messages }) => messages)).toMatchObject([{ id: 1, reason: 'wrong_boot' }]);
});
