import { describe, expect, it } from 'vitest';
import { fakeClientStep } from '../../testing/fakes.ts';
import { inLanes } from './lanes.ts';

describe('what is sent together', () => {
  it('is begun at once for different keys, in order for one key, and ends with the last of all', () => {
    const steps = [1, 2, 1, 1].map((key, id) => fakeClientStep(id, { key }));
    const log: string[] = [];
    const underWay = new Map<number, () => void>();
    const act = ({ id }: { readonly id: number }, done: () => void) => {
      log.push(`begin ${id}`);
      underWay.set(id, done);
    };
    inLanes(steps, act, () => log.push('over'));
    for (const id of [0, 1, 2, 3]) {
      log.push(`end ${id}`);
      underWay.get(id)?.();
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

  it('ends once also when all of it ends at once', () => {
    let ended = 0;
    const steps = [1, 2].map((key, id) => fakeClientStep(id, { key }));
    inLanes(
      steps,
      (_, done) => done(),
      () => ended++,
    );
    expect(ended).toBe(1);
  });
});
