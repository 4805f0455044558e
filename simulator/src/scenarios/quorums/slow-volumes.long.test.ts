// Clients send more writes than the nodes' volumes can take. The excess must get 429, which promises that nothing was
// written, while the volumes stay busy with useful work and every node answers its probes.

import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { expect, it } from 'vitest';
import { Story } from '../story.ts';
import { SteadyLoad, type WriteKind } from './steady-load.ts';

const WRITES = 12_000;
const SLICE_MS = 100;

/** Each written entry costs one operation. A volume grants them in slices, and blocks the node until the next. */
function overload(kind: WriteKind, iops: readonly number[], perSecond: number) {
  const owedMs = new Map<string, number>();
  const commitMs = (node: string, entries: number): number => {
    const ms = (owedMs.get(node) ?? 0) + (1000 * entries) / (iops[Number(node.slice(1)) - 1] as number);
    owedMs.set(node, ms % SLICE_MS);
    return ms - (ms % SLICE_MS);
  };
  const story = new Story({ seed: 1, storage: iops.length, coordinators: 1, requestsMax: 2_000, commitMs });
  const { world } = story;
  story.settle();
  const changes = world.logCount('member_changed');
  const load = new SteadyLoad(story, kind);
  load.run(perSecond, (1000 * WRITES) / perSecond);
  load.finish();
  const { written = 0, 'overloaded, none': _refused, ...failures } = load.counts;
  const harm = {
    failures,
    suspicions: world.logCount('member_changed') - changes,
    unusable: iops.length - load.usableMin,
  };
  const repeated = world.logCount('write_hinted') + world.logCount('atomic_lead_replaced');
  return { written, harm, repeated, slowestMs: load.slowestMs };
}

it.each<[WriteKind, string, number[], number, number]>([
  ['plain', 'volumes of 3,000 IOPS', [3_000, 3_000, 3_000], 4_000, 3_000],
  ['plain', 'volumes of 300 IOPS', [300, 300, 300], 1_500, 300],
  ['plain', 'five volumes', [300, 300, 300, 300, 300], 1_500, 500],
  ['plain', 'two slow volumes of three', [3_000, 300, 300], 1_000, 300],
  ['plain', 'the volume of the third replica', [3_000, 3_000, 300], 1_000, 1_000],
  // A new atomic key takes a claim and a value.
  ['atomic', 'volumes of 300 IOPS', [300, 300, 300], 600, 150],
])(
  '%s writes that overload %s succeed or get 429, and no node is suspected',
  (kind, _, iops, rate, capacity) => {
    const { written, harm, repeated, slowestMs } = overload(kind, iops, rate);
    expect(harm).toEqual({ failures: {}, suspicions: 0, unusable: 0 });
    expect((written / WRITES) * rate).toBeGreaterThan(0.9 * capacity);
    expect(slowestMs).toBeLessThan(TIMEOUT_MS_DEFAULT);
    expect(repeated).toBeLessThan(0.02 * written);
  },
);

it('a slow third replica refuses copies as busy, before they expire in its queue', () => {
  const commitMs = (node: string, entries: number) => (node === 'n3' ? (1000 * entries) / 300 : 0);
  const story = new Story({ seed: 1, storage: 3, coordinators: 1, requestsMax: 2_000, commitMs });
  const refusals = story.world.tap({ from: 'n3', kind: 'refused' }, 'watch');
  new SteadyLoad(story, 'plain').run(1_000, 10_000);
  const reasons = refusals.frames.flatMap(({ messages }) =>
    messages.flatMap((each) => (each.kind === 'refused' ? each.reason : [])),
  );
  expect(new Set(reasons)).toEqual(new Set(['busy']));
});
