import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ClockOffset } from './clock-offset.ts';

describe('clock offset estimation', () => {
  it('the clock offset is unknown before the first sample and after a reset', () => {
    const clock = new ClockOffset();
    expect(clock.best).toBeUndefined();
    clock.add(0, 5_000, 2);
    expect(clock.best).toBeDefined();
    clock.reset();
    expect(clock.best).toBeUndefined();
  });

  it('the estimated clock offset is always within its stated error', async () => {
    const hop = fc.double({ min: 0, max: 400, noNaN: true });
    const trips = fc.array(fc.tuple(hop, hop), { minLength: 1, maxLength: 30 });
    await fc.assert(
      fc.property(fc.integer({ min: -1e9, max: 1e12 }), trips, (offset, hops) => {
        const clock = new ClockOffset();
        let nowMs = 0;
        for (const [there, back] of hops) {
          const sentMs = Math.floor(nowMs);
          clock.add(sentMs, Math.floor(nowMs + there + offset), nowMs + there + back);
          nowMs += there + back + 1_000;
        }
        const { offsetMs, errorMs } = clock.best ?? { offsetMs: Number.NaN, errorMs: 0 };
        expect(Math.abs(offsetMs - offset)).toBeLessThanOrEqual(errorMs + 1);
      }),
      { numRuns: 500 },
    );
  });

  it('the clock offset comes from the shortest of the last ten round trips', () => {
    const clock = new ClockOffset();
    clock.add(0, 1_000, 2);
    for (let i = 1; i <= 9; i++) clock.add(i * 1_000, i * 1_000 + 1_100, i * 1_000 + 200);
    expect(clock.best?.errorMs).toBe(1.5);
    clock.add(10_000, 11_100, 10_200);
    expect(clock.best?.errorMs).toBe(100.5);
  });

  it('a sample off by more than a second beyond the errors is a clock jump, and discards earlier samples', () => {
    const clock = new ClockOffset();
    expect(clock.add(0, 1_000, 2)).toBe(false);
    expect(clock.add(1_000, 2_900, 1_002)).toBe(false);
    expect(clock.add(2_000, 63_000, 2_002)).toBe(true);
    expect(clock.best?.offsetMs).toBeCloseTo(61_000, -1);
    expect(clock.add(3_000, 64_000, 3_002)).toBe(false);
  });

  it('a delayed heartbeat ack is not a clock jump', () => {
    const clock = new ClockOffset();
    clock.add(0, 1_000, 2);
    expect(clock.add(1_000, 2_000, 9_000)).toBe(false);
    expect(clock.best?.errorMs).toBe(1.5);
  });
});
