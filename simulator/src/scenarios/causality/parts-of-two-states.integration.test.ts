// A coordinator may join only parts of the same reply, from the same boot of the same node (rule 3). Parts of
// two states group the siblings differently. Joined, they form a state that lacks a sibling but has its dot,
// which deletes that sibling on every replica that merges the state.

import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

function value(name: string, kib: number): Uint8Array {
  const bytes = new Uint8Array(kib * 1024).fill(32);
  new TextEncoder().encodeInto(name, bytes);
  return bytes;
}

const trimmed = (values: readonly string[]) => values.map((each) => each.trim()).toSorted();

// @rule 3
describe('two leads that each reply "superseded" in parts', () => {
  it('a coordinator does not join the reply parts of two leads', () => {
    // Random write ids decide which siblings share a part, so try many seeds.
    const outcomes = seeds(40).map(supersededInParts);
    expect(outcomes.filter((each) => each.startsWith('lost'))).toEqual([]);
  });
});

function supersededInParts(seed: number): string {
  const story = new Story({ seed, storage: 3 });
  const { world, A, B } = story;
  // X is written with an Idempotency-Key, and Y supersedes it on every owner.
  const x = { idempotencyKey: 'i' };
  const context = story.written(story.put('p', 'X', { ...x, w: 3 }));
  story.settle(100);
  story.written(story.put('p', 'Y', { context, w: 3 }));
  story.settle(100);
  // Three large values follow, each acknowledged by at least two owners. B misses "b".
  story.written(story.put('p', value('a', 512), { w: 3 }));
  const dropped = world.tap({ to: B, kind: 'merge' }, 'drop');
  story.written(story.put('p', value('b', 300), { w: 2 }));
  story.settle(5_000);
  dropped.stop();
  world.run(2_000);
  story.written(story.put('p', value('c', 512), { w: 3 }));
  story.settle(5_000);
  if (trimmed(story.holds(B)).includes('b') || !trimmed(story.holds(A)).includes('b')) return 'B received b';

  // The client retries X. A is slow, so B leads too. Both reply "superseded" with their whole state, and
  // their parts interleave.
  const isPart = (n: number) => (m: object) => (m as MessageOf<'leadReply'>).part === n;
  const [a0, a1] = [0, 1].map((n) => world.tap({ from: A, kind: 'leadReply', where: isPart(n) }, 'hold'));
  const [b0, b1] = [0, 1].map((n) => world.tap({ from: B, kind: 'leadReply', where: isPart(n) }, 'hold'));
  if (a0 === undefined || a1 === undefined || b0 === undefined || b1 === undefined) throw new Error('taps');
  const again = story.put('p', 'X', x);
  world.until(() => a1.seen > 0 && b1.seen > 0, 4_000);
  if (a1.seen === 0 || b1.seen === 0) return `one part only: ${a0.seen} ${a1.seen} ${b0.seen} ${b1.seen}`;
  a0.release();
  world.run(10);
  b0.release();
  world.run(10);
  a1.release();
  world.run(500);
  b1.release();
  const retried = story.response(again);
  story.settle(3_000);
  const all = story.response(story.get('q', { r: 3, sloppy: false }));
  if (all.kind !== 'read') return `${retried.kind}, then ${JSON.stringify(all)}`;
  story.settle();
  const left = trimmed(story.found(story.get('q', { r: 3 })).values);
  return left.includes('a') && left.includes('b') && left.includes('c') && left.includes('Y')
    ? `kept (${retried.kind})`
    : `lost: ${left.join()} is left of Y,a,b,c; A holds ${trimmed(story.holds(A)).join()}`;
}

// @rule 3
describe('a read whose parts come from two boots of a node', () => {
  it("a read does not join parts from before and after a replica's restart: it returns every acknowledged value or fails", () => {
    // Random write ids decide which siblings share a part, so try many seeds.
    const outcomes = seeds(40).flatMap((seed) => readAcrossRestart(seed) ?? []);
    expect(outcomes.length).toBeGreaterThan(0);
    expect(outcomes.filter(isWrong)).toEqual([]);
  });
});

const isWrong = (outcome: string) => outcome !== 'a,b,c' && outcome !== 'failed';

function readAcrossRestart(seed: number): string | undefined {
  // With this limit the first reply carries the row, whatever its size.
  const story = new Story({ seed, storage: 3, smallBytesMax: 2 ** 32 });
  const { world, A, B, C } = story;
  story.written(story.put('p', value('a', 512), { w: 3 }));
  story.written(story.put('p', value('c', 512), { w: 3 }));
  story.settle();
  const partOf = (n: number) => (m: Message) => m.kind === 'readReply' && m.part === n;
  // A replies twice to one duplicated request, before and after a restart. The coordinator receives only the
  // first part of the first reply, and only the later parts of the second.
  const copy = world.tap({ from: 'p', to: A, kind: 'read' }, { copyAfterMs: 6_000 });
  const lastLost = world.tap({ from: A, to: 'p', where: partOf(1) }, 'drop');
  const call = story.get('p', { r: 3, sloppy: false, timeoutMs: 30_000 });
  world.until(() => lastLost.seen > 0, 1_000);
  if (lastLost.seen === 0) return undefined;
  lastLost.stop();
  const firstLost = world.tap({ from: A, to: 'p', where: partOf(0) }, 'drop');
  world.restart(A);
  world.run(3_000);
  // A third value changes how A's state splits into parts.
  story.written(story.put('q', value('b', 300), { w: 3 }));
  if (copy.seen !== 1) throw new Error('one read of A');
  world.until(() => call.isDone, 20_000);
  firstLost.stop();
  const { response } = call;
  if (response?.kind !== 'read') return 'failed';
  const { context, values } = story.found(call);
  const shown = trimmed(values).join();
  if (shown === 'a,b,c') return shown;
  // With such a context, the client's next put would delete the value that it was not shown from every owner.
  story.written(story.put('q', 'N', { context, w: 3 }));
  story.settle();
  return `shown ${shown} of a,b,c; after the next put A, B, C hold ${[A, B, C].map((node) => trimmed(story.holds(node)).join()).join(' / ')}`;
}

// @rule 3
describe('a read that sends a second request to the same boot of a node', () => {
  // The second part of the first reply arrives late, right after the first part of the second reply.
  it('a read does not join parts of two replies from one node, nor repair replicas with the result', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    story.written(story.put('p', value('a', 512), { w: 3 }));
    story.written(story.put('p', value('c', 512), { w: 3 }));
    story.settle();
    const partOf = (n: number) => (m: Message) => m.kind === 'readReply' && m.part === n && m.parts > 1;
    const late = world.tap({ to: 'p', where: partOf(1), times: 1 }, 'hold');
    const call = story.get('p', { r: 3, sloppy: false, timeoutMs: 20_000 });
    world.until(() => late.seen > 0, 2_000);
    const node = late.frames[0]?.from ?? '';
    story.written(story.put('q', value('b', 500), { w: 3 }));
    world.run(200);
    const first = world.tap({ from: node, to: 'p', where: partOf(0) }, 'watch');
    const others = [1, 2].map((n) => world.tap({ from: node, to: 'p', where: partOf(n) }, 'hold'));
    world.until(() => first.seen > 0, 10_000);
    world.run(60);
    late.release();
    world.run(60);
    for (const other of others) other.release();
    expect(trimmed(story.found(call).values)).toEqual(['a', 'b', 'c']);
    story.settle(5_000);
    for (const owner of [A, B, C]) expect(trimmed(story.holds(owner))).toEqual(['a', 'b', 'c']);
  });
});
