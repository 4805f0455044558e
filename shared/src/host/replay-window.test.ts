import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { cases, runs } from '../../testing/cases.ts';
import { TIMEOUT_MS_MAX } from '../protocol/limits.ts';
import { ReplayWindow, SENDERS_MAX } from './replay-window.ts';

const WINDOW = 65_536;
const [A, B] = ['AAAAAAAAAAA', 'BBBBBBBBBBB'];

/** A reference implementation: a set, and the highest number, which fixes the window. */
class Model {
  private readonly seen = new Set<number>();
  highest = -1;

  isFirst(number: number): boolean {
    const isNew = number > this.highest - WINDOW && !this.seen.has(number);
    this.seen.add(number);
    this.highest = Math.max(this.highest, number);
    return isNew;
  }
}

/**
 * The next number relative to the highest: mostly near it, often at an edge of the window or of a word,
 * sometimes far.
 */
const jumps = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: -40, max: 3 }) },
  { weight: 2, arbitrary: fc.integer({ min: -WINDOW - 3, max: -WINDOW + 40 }) },
  { weight: 2, arbitrary: fc.integer({ min: WINDOW - 40, max: WINDOW + 3 }) },
  { weight: 2, arbitrary: fc.integer({ min: -WINDOW, max: WINDOW }) },
  { weight: 1, arbitrary: fc.constantFrom(32, 64, -32, -64, 2 * WINDOW, -2 * WINDOW, 10 * WINDOW + 7) },
);
const starts = fc.constantFrom(0, 1, WINDOW - 20, 2 ** 31 - 20, 2 ** 32 - 20, 2 ** 32 + WINDOW - 20, 2 ** 52);

describe('duplicate detection', () => {
  it('a replay window detects exactly the duplicates within it, and treats older numbers as seen', async () => {
    const seen = { first: 0, copy: 0, old: 0 };
    await fc.assert(
      fc.property(starts, fc.array(jumps, { maxLength: 120, size: 'max' }), (start, moves) => {
        const window = new ReplayWindow();
        const model = new Model();
        let number = start;
        for (const jump of moves) {
          const isOld = number <= model.highest - WINDOW;
          const isFirst = model.isFirst(number);
          seen[isOld ? 'old' : isFirst ? 'first' : 'copy']++;
          expect(window.isFirst(A, number, 0)).toBe(isFirst);
          number = Math.max(0, model.highest + jump);
        }
      }),
      runs(150),
    );
    expect(Math.min(...Object.values(seen))).toBeGreaterThan(cases(100));
  });

  it('each sender has its own replay window', async () => {
    const steps = fc.array(fc.record({ boot: fc.constantFrom(A, B, 'CCCCCCCCCCC'), jump: jumps }), {
      maxLength: 80,
      size: 'max',
    });
    await fc.assert(
      fc.property(steps, (moves) => {
        const window = new ReplayWindow();
        const models = new Map<string, Model>();
        for (const { boot, jump } of moves) {
          const model = models.getOrInsertComputed(boot, () => new Model());
          const number = Math.max(0, model.highest + jump);
          expect(window.isFirst(boot, number, 0)).toBe(model.isFirst(number));
        }
      }),
      runs(100),
    );
  });

  it('a replay window accepts each number of a long run once, in ascending or descending order', () => {
    const window = new ReplayWindow();
    const ascending = Array.from({ length: 3 * WINDOW }, (_, n) => n);
    const accepted = (boot: string, numbers: readonly number[]) =>
      numbers.filter((n) => window.isFirst(boot, n, 0)).length;
    expect(accepted(A, ascending)).toBe(3 * WINDOW);
    expect(accepted(A, ascending.toReversed())).toBe(0);
    expect(accepted(B, ascending.slice(0, WINDOW).toReversed())).toBe(WINDOW);
  });
});

describe('the edges of the window', () => {
  it('the oldest number in the window is tracked, and an older one counts as seen', () => {
    const window = new ReplayWindow();
    const highest = 3 * WINDOW;
    window.isFirst(A, highest, 0);
    expect(window.isFirst(A, highest - WINDOW, 0)).toBe(false);
    expect(window.isFirst(A, highest - WINDOW + 1, 0)).toBe(true);
    expect(window.isFirst(A, highest - WINDOW + 1, 0)).toBe(false);
  });

  it.each([WINDOW - 1, WINDOW, WINDOW + 1, 2 * WINDOW, 100 * WINDOW, 2 ** 40])(
    'after a jump by %i, the skipped numbers count as unseen',
    (jump) => {
      const window = new ReplayWindow();
      for (let n = 0; n < 100; n++) window.isFirst(A, n, 0);
      const highest = 99 + jump;
      expect(window.isFirst(A, highest, 0)).toBe(true);
      // These numbers reuse the bits of the first hundred.
      for (let n = Math.max(100, highest - WINDOW + 1); n < highest; n += 7) {
        if (!window.isFirst(A, n, 0)) expect.unreachable(`${n} was never seen`);
      }
      expect(window.isFirst(A, highest, 0)).toBe(false);
    },
  );

  // Bits are found with 32-bit arithmetic.
  it.each([2 ** 31, 2 ** 32, 2 ** 32 * WINDOW, Number.MAX_SAFE_INTEGER - WINDOW])(
    'frame numbers from %i on are not confused with those from 0 on',
    (base) => {
      const window = new ReplayWindow();
      for (let n = 0; n < 64; n++) window.isFirst(A, n, 0);
      for (let n = 0; n < 64; n++) expect(window.isFirst(A, base + n, 0)).toBe(true);
      for (let n = 0; n < 64; n++) {
        expect(window.isFirst(A, base + n, 0)).toBe(false);
        expect(window.isFirst(A, n, 0)).toBe(false);
      }
    },
  );
});

describe('tracked senders', () => {
  it('a sender that keeps sending, however slowly, is never forgotten', () => {
    const window = new ReplayWindow();
    window.isFirst(A, 0, 0);
    const pause = TIMEOUT_MS_MAX + 30_000;
    for (let i = 1; i < 200; i++) {
      expect(window.isFirst(A, i, i * pause)).toBe(true);
      expect(window.isFirst(A, 0, i * pause)).toBe(false);
    }
  });

  it('a sender that sends only duplicates is not forgotten', () => {
    const window = new ReplayWindow();
    window.isFirst(A, 7, 0);
    for (let nowMs = 0; nowMs < 3_600_000; nowMs += 100_000) expect(window.isFirst(A, 7, nowMs)).toBe(false);
  });

  // Any request that it could still repeat has a deadline of at most TIMEOUT_MS_MAX, and is refused as
  // expired.
  it('a sender is forgotten after twice the longest deadline of silence, and no sooner', () => {
    const window = new ReplayWindow();
    window.isFirst(A, 7, 1000);
    window.isFirst(B, 0, 1000 + 2 * TIMEOUT_MS_MAX);
    expect(window.isFirst(A, 7, 1000 + 2 * TIMEOUT_MS_MAX)).toBe(false);
    expect(window.isFirst(A, 7, 1000 + 10 * TIMEOUT_MS_MAX)).toBe(true);
    expect(window.isFirst(A, 7, 1000 + 10 * TIMEOUT_MS_MAX)).toBe(false);
  });

  it('idle senders are forgotten while others keep sending', () => {
    const window = new ReplayWindow();
    const boots = Array.from({ length: 2000 }, (_, i) => `boot-${String(i).padStart(6, '0')}`);
    boots.forEach((boot, i) => window.isFirst(boot, 5, i * 1000));
    const nowMs = 2_000_000;
    const remembered = boots.filter((boot) => !window.isFirst(boot, 5, nowMs));
    expect(remembered.length).toBeLessThanOrEqual(241);
    expect(remembered.length).toBeGreaterThanOrEqual(119);
  });

  it('the replay windows of a thousand senders fit in a few megabytes', () => {
    const window = new ReplayWindow();
    const before = process.memoryUsage().arrayBuffers;
    for (let i = 0; i < 1000; i++) window.isFirst(`boot-${i}`, 1, 0);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(20 * 1024 * 1024);
    expect(window.isFirst('boot-0', 1, 0)).toBe(false);
  });

  it('a replay window that tracks the maximum number of senders reports itself full for new ones', () => {
    const window = new ReplayWindow();
    const boot = (i: number) => `${i}`.padStart(11, 'x');
    for (let i = 0; i < SENDERS_MAX; i++) {
      expect(window.isFull(boot(i), 0)).toBe(false);
      window.isFirst(boot(i), 0, 0);
    }
    expect(window.isFull(boot(0), 0)).toBe(false);
    expect(window.isFull(A, 0)).toBe(true);
    // Two minutes later all of them have been forgotten.
    expect(window.isFull(A, 121_000)).toBe(false);
  });
});
