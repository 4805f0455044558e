import { expect, it } from 'vitest';
import { CheckpointSchedule } from './checkpoint-schedule.ts';

/** Returns the frames of each checkpoint in half a minute of writes. */
function checkpoints(framesPerMs: number, msFor: (frames: number) => number) {
  const schedule = new CheckpointSchedule();
  const sizes = [];
  for (let [nowMs, copied] = [0, 0]; nowMs < 30_000; nowMs++) {
    const frames = Math.floor(nowMs * framesPerMs) - copied;
    if (!schedule.isDue(frames, nowMs)) continue;
    schedule.record(frames, nowMs, (nowMs += msFor(frames)));
    copied += frames;
    sizes.push(frames);
  }
  return sizes;
}

const localDisk = (frames: number) => frames / 100;
/** 3,000 IOPS, of which a tenth may come at once. */
const burstingVolume = (frames: number) => localDisk(frames) + 100 * Math.floor(frames / 300);

it('checkpoints stay small under a light load, however fast the disk seems', () => {
  expect(new Set(checkpoints(0.3, localDisk))).toEqual(new Set([32]));
});

it('checkpoints grow under a heavy load on a fast disk', () => {
  expect(checkpoints(5, localDisk).at(-1)).toBeGreaterThan(2_000);
});

it('checkpoints stay short under a heavy load on a volume of 16,000 IOPS', () => {
  expect(Math.max(...checkpoints(5, (frames) => frames / 16)) / 16).toBeLessThan(40);
});

it('checkpoints stop growing once one has exceeded the burst of a volume', () => {
  expect(checkpoints(2.2, burstingVolume).filter((frames) => frames >= 300)).toHaveLength(1);
});
