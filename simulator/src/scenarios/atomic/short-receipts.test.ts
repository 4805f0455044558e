import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { AtomicStory, increment } from './atomic-story.ts';

// @rule 29
describe('a receipt with a short lifetime', () => {
  it('outlasts restarts, a new lead and a fast clock, and then ends', () => {
    const atomic = new AtomicStory();
    const { world, A } = atomic;
    const once = { idempotencyKey: 'once', retryForMs: 10_000, timeoutMs: 1_000 };
    expect(atomic.written('p', increment(), once).isReplay).toBe(false);
    for (const fault of [() => world.crash(A), () => world.start(A)]) {
      fault();
      world.run(4_500);
      atomic.written('q', increment(), { aheadMs: 86_400_000 });
      expect(atomic.written('q', increment(), once)).toMatchObject({ counter: 1, isReplay: true });
    }
    world.run(11_000);
    atomic.written('q', increment());
    expect(atomic.written('q', increment(), once).counter).toBe(5);
  });

  it('keeps the counter of docs/http.md from counting a first attempt that arrives 20 s after its retry', () => {
    const page = readFileSync(new URL('../../../../docs/http.md', import.meta.url), 'utf8');
    const seconds = Number(/^visit\(\).*Circlet-Idempotency-TTL: (\d+)/m.exec(page)?.[1]);
    const visit = (id: string) => ({ idempotencyKey: id, retryForMs: seconds * 1_000 });
    const atomic = new AtomicStory();
    atomic.written('q', increment(), visit('late'));
    // Receipts age only while the key is written.
    for (let second = 0; second < 20; second++) {
      atomic.world.run(1_000);
      atomic.written('q', increment(), visit(`other-${second}`));
    }
    expect(atomic.written('p', increment(), visit('late'))).toMatchObject({ counter: 1, isReplay: true });
    expect(atomic.read('r')).toBe(21);
  });

  it("outlasts the coordinator's own retries, which are not reported as replays", () => {
    const atomic = new AtomicStory();
    const { world, A, B, C } = atomic;
    atomic.written('p', increment());
    world.tap({ from: A, to: 'p', kind: 'proposeReply' }, 'drop');
    const retries = world.tap({ from: 'p', to: [B, C], kind: 'propose' }, 'hold');
    const call = atomic.send('p', increment(), {
      idempotencyKey: 'once',
      retryForMs: 1_000,
      timeoutMs: 20_000,
    });
    world.run(3_000);
    atomic.written('q', increment());
    retries.release();
    expect(atomic.result(call)).toMatchObject({ counter: 2, isRepeat: true, isReplay: false });
  });
});
