import { describe, expect, it } from 'vitest';
import { fakeClientStep } from '../../testing/fakes.ts';
import { runBatch } from './batch.ts';

describe('batches', () => {
  it('a batch runs different keys concurrently and one key in order, and ends with its last step', () => {
    const steps = [1, 2, 1, 1].map((key, id) => fakeClientStep(id, { key }));
    const log: string[] = [];
    const inFlight = new Map<number, () => void>();
    const act = ({ id }: { readonly id: number }, done: () => void) => {
      log.push(`begin ${id}`);
      inFlight.set(id, done);
    };
    runBatch(steps, act, () => log.push('over'));
    for (const id of [0, 1, 2, 3]) {
      log.push(`end ${id}`);
      inFlight.get(id)?.();
    }
    expect(log).toEqual([
      'begin 0',
      'begin 1',
      'end 0',
      'begin 2',
      'end 1',
      'end 2',
      'begin 3',
      'end 3',
      'over',
    ]);
  });

  it('a batch whose steps complete synchronously ends exactly once', () => {
    let ended = 0;
    const steps = [1, 2].map((key, id) => fakeClientStep(id, { key }));
    runBatch(
      steps,
      (_, done) => done(),
      () => ended++,
    );
    expect(ended).toBe(1);
  });
});
