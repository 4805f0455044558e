import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/**
 * Parts of a state are joined only when they are of one state: of one answer, of one life of one node. Joined across two,
 * what is in neither counts as dead, and is killed wherever the result is merged.
 */
function value(name: string, kib: number): Uint8Array {
  const bytes = new Uint8Array(kib * 1024).fill(32);
  new TextEncoder().encodeInto(name, bytes);
  return bytes;
}

const trimmed = (values: readonly string[]) => values.map((each) => each.trim()).toSorted();

// @rule 3
describe('two leads that answer "closed" in parts', () => {
  it('are not one state', () => {
    // The order of the parts is that of random write-ids: try some seeds until the groups fall as described.
    const outcomes: string[] = [];
    for (let seed = 1; seed <= 40 && !outcomes.some((each) => each.startsWith('lost')); seed++)
      outcomes.push(closedInParts(seed));
    expect(outcomes.filter((each) => each.startsWith('lost'))).toEqual([]);
  });
});

function closedInParts(seed: number): string {
  const story = new Story({ seed, storage: 3 });
  const { world, A, B } = story;
  // X is written under an Idempotency-Key and superseded by Y: X is closed everywhere.
  const x = { idempotencyKey: 'i' };
  const context = story.written(story.put('p', 'X', { ...x, w: 3 }));
  story.settle(100);
  story.written(story.put('p', 'Y', { context, w: 3 }));
  story.settle(100);
  // Three large values, all acknowledged by two owners at least; B misses "b".
  story.written(story.put('p', value('a', 512), { w: 3 }));
  const cut = world.tap({ to: B, kind: 'merge' }, 'drop');
  story.written(story.put('p', value('b', 300), { w: 2 }));
  story.settle(5_000);
  cut.stop();
  world.run(2_000);
  story.written(story.put('p', value('c', 512), { w: 3 }));
  story.settle(5_000);
  if (trimmed(story.holds(B)).includes('b') || !trimmed(story.holds(A)).includes('b')) return 'b came to B';

  // The client repeats X. A is slow, so B is asked too; both say "closed", and their frames interleave.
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
  const answer = story.response(again);
  story.settle(3_000);
  const all = story.response(story.get('q', { r: 3, sloppy: false }));
  if (all.kind !== 'read') return `${answer.kind}, then ${JSON.stringify(all)}`;
  story.settle();
  const left = trimmed(story.found(story.get('q', { r: 3 })).values);
  return left.includes('a') && left.includes('b') && left.includes('c') && left.includes('Y')
    ? `kept (${answer.kind})`
    : `lost: ${left.join()} is left of Y,a,b,c; A holds ${trimmed(story.holds(A)).join()}`;
}

// @rule 3
describe('a read whose parts come from two lives of a node', () => {
  it('shows all that was acknowledged, or fails', () => {
    const outcomes: string[] = [];
    // The grouping depends on random write-ids: the first seed that falls as described shows it.
    for (let seed = 1; seed <= 40 && !outcomes.some(isWrong); seed++) {
      const outcome = readOverTwoLives(seed);
      if (outcome !== undefined) outcomes.push(outcome);
    }
    expect(outcomes.length).toBeGreaterThan(0);
    expect(outcomes.filter(isWrong)).toEqual([]);
  });
});

const isWrong = (outcome: string) => outcome !== 'a,b,c' && outcome !== 'failed';

function readOverTwoLives(seed: number): string | undefined {
  // The first read brings the row, whatever its size.
  const story = new Story({ seed, storage: 3, smallBytesMax: 2 ** 32 });
  const { world, A, B, C } = story;
  story.written(story.put('p', value('a', 512), { w: 3 }));
  story.written(story.put('p', value('c', 512), { w: 3 }));
  story.settle();
  const partOf = (n: number) => (m: Message) => m.kind === 'readReply' && m.part === n;
  const copy = world.tap({ from: 'p', to: A, kind: 'read' }, { copyAfterMs: 6_000 });
  const lastLost = world.tap({ from: A, to: 'p', where: partOf(1) }, 'drop');
  const call = story.get('p', { r: 3, sloppy: false, timeoutMs: 30_000 });
  world.until(() => lastLost.seen > 0, 1_000);
  if (lastLost.seen === 0) return undefined;
  lastLost.stop();
  const firstLost = world.tap({ from: A, to: 'p', where: partOf(0) }, 'drop');
  world.restart(A);
  world.run(3_000);
  // A third value, acknowledged by all.
  story.written(story.put('q', value('b', 300), { w: 3 }));
  if (copy.seen !== 1) throw new Error('one read of A');
  world.until(() => call.isDone, 20_000);
  firstLost.stop();
  const { response } = call;
  if (response?.kind !== 'read') return 'failed';
  const { context, values } = story.found(call);
  const shown = trimmed(values).join();
  if (shown === 'a,b,c') return shown;
  // And with that context the client's next put takes away what it was not shown, on every owner.
  story.written(story.put('q', 'N', { context, w: 3 }));
  story.settle();
  return `shown ${shown} of a,b,c; after the next put A, B, C hold ${[A, B, C].map((node) => trimmed(story.holds(node)).join()).join(' / ')}`;
}

// @rule 3
describe('a read that asks a node again, which is the same life of it', () => {
  // Found by a review: the second part of the first answer, late, was joined to the first part of the second.
  it('does not join parts of its two answers, and repairs nobody with what that would show', () => {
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
