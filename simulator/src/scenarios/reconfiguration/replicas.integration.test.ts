// Changes of N. Most of these clusters have no anti-entropy, which would hide a write that the change fails to carry.

import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { intact, PHASES, ResizeStory, STRICT } from './resize-story.ts';

const PATIENT = { ...STRICT, timeoutMs: 60_000 };

const cancel = ({ world }: ResizeStory) =>
  expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toBeUndefined();

// @rule 38
describe('the data after a change of N', () => {
  it('N goes from 1 to 3, 5, 3 and 1 with all keys and deletes, and only owners keep rows', () => {
    const cluster = new ResizeStory({ storage: 5, replicas: 1 });
    for (const replicas of [3, 5, 3, 1]) {
      cluster.writeAll(`before ${replicas}`);
      cluster.resize(replicas);
      expect(cluster.owners(cluster.key)).toHaveLength(replicas);
      expect(cluster.misplaced()).toEqual([]);
      expect(cluster.readAll()).toEqual(intact(`before ${replicas}`));
    }
  });

  it('the owners of each vnode are spread over the zones after N rises and falls', () => {
    const cluster = new ResizeStory({ storage: 6, zones: 3, replicas: 1 });
    for (const replicas of [3, 5, 2]) {
      cluster.resize(replicas);
      const { owners, members } = cluster.topology;
      const zones = owners.map((row) => new Set(row.map((i) => members[i]?.zone)).size);
      expect(new Set(zones)).toEqual(new Set([Math.min(replicas, 3)]));
    }
  });

  it.each([5, 1])('cancelling a change of N from 3 to %i restores the owners and keeps its writes', (to) => {
    const cluster = new ResizeStory({ storage: 5 });
    const { owners } = cluster.topology;
    cluster.writeAll('before');
    cluster.holdIn('filling', to);
    cluster.writeAll('during');
    cancel(cluster);
    cluster.finish();
    expect(cluster.topology).toMatchObject({ replicas: 3, owners });
    expect(cluster.misplaced()).toEqual([]);
    expect(cluster.readAll()).toEqual(intact('during'));
  });

  it('when N falls to 1, the remaining owner gets the writes that only one other owner has', () => {
    const cluster = new ResizeStory();
    const { story } = cluster;
    for (const owner of story.owners) {
      cluster.cutOff({ p: story.owners.filter((other) => other !== owner) });
      story.written(story.put('p', owner, { w: 1, ...STRICT }));
    }
    cluster.cutOff({});
    expect(story.owners.map((owner) => story.holds(owner))).toEqual(story.owners.map((owner) => [owner]));
    cluster.resize(1);
    expect(story.found(story.get('q', STRICT)).values).toEqual(['n1', 'n2', 'n3']);
  });

  it('a corrupt row on the remaining owner is repaired before the last other copy is dropped', () => {
    const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
    const cluster = new ResizeStory({ replicas: 2, repair });
    const { story } = cluster;
    story.written(story.put('p', 'V'));
    // The regular scrub ends its pass, and pauses for a minute.
    story.settle(10_000);
    const remaining = must(cluster.ownersUnder(1, story.key)[0], 'an owner');
    story.corrupt(remaining);
    cluster.resize(1);
    expect(story.holds(remaining)).toEqual(['V']);
    story.untilRepairable();
    expect(story.found(story.get('q', STRICT)).values).toEqual(['V']);
  });
});

// @rule 38
describe('the quorums while N changes', () => {
  /** Returns whether each of an ordinary and an atomic write succeeds if it can reach only these slots of five. */
  function succeedsOn(slots: readonly number[]): readonly boolean[] {
    return PHASES.flatMap((phase) => {
      const cluster = new ResizeStory({ storage: 5 });
      const { story } = cluster;
      cluster.holdIn(phase, 5);
      const [p, q] = [story.key, cluster.key].map((key) =>
        cluster.replicas(key).filter((_, slot) => !slots.includes(slot)),
      );
      cluster.cutOff({ p: p ?? [], q: q ?? [] });
      return [story.response(story.put('p', 'V', STRICT)), cluster.run('q', put('V'))].map(
        ({ kind }) => kind === 'written',
      );
    });
  }

  it('a write succeeds on two old owners and a new one while N goes from 3 to 5', () => {
    expect(succeedsOn([0, 1, 3])).toEqual([true, true, true, true]);
  });

  it('a write fails on a majority of only the old N', () => {
    expect(succeedsOn([0, 1])).toEqual([false, false, false, false]);
  });

  it('a write fails on a majority of only the new N', () => {
    expect(succeedsOn([0, 3, 4])).toEqual([false, false, false, false]);
  });

  it('an atomic get does not show a value that only a majority of the old N has', () => {
    const cluster = new ResizeStory({ storage: 5 });
    const { world, story } = cluster;
    const { lead, owners } = story.preferences(cluster.key);
    const holders = [
      lead,
      must(
        owners.find((owner) => owner !== lead),
        'a second owner',
      ),
    ];
    const others = world.storage.filter((node) => !holders.includes(node));
    cluster.holdIn('filling', 5);
    cluster.written('p', put('before'));
    story.settle();
    world.tap({ from: 'p', to: others, kind: 'vote' }, 'drop');
    cluster.run('p', put('X'), { timeoutMs: 100 });
    expect(world.storage.filter((node) => cluster.holds(node) === 'X')).toEqual(holders.toSorted());
    cluster.cutOff({ q: others });
    expect(cluster.read('q')).toBe('quorum_unavailable');
  });

  /** Raises N from 1 to 3 while the requests of p are lost. Afterwards p reaches only the key's first owner. */
  function raiseUnder(cluster: ResizeStory, key: FullKey): void {
    const { world } = cluster;
    const stableEpoch = cluster.topology.epoch + 3;
    const others = world.storage.filter((node) => node !== cluster.owners(key)[0]);
    const kind = ['lead', 'merge', 'propose', 'vote', 'read'] as const;
    world.tap({ from: 'p', kind, where: (_, { header }) => header.epoch < stableEpoch }, 'drop');
    world.tap({ from: 'p', to: others, kind }, 'drop');
    cluster.resize(3);
  }

  it('a write that began under N=1 needs two copies once N is 3', () => {
    const cluster = new ResizeStory({ replicas: 1 });
    const { story } = cluster;
    const call = story.put('p', 'V', PATIENT);
    raiseUnder(cluster, story.key);
    expect(story.failed(call)).toMatchObject({ need: 2 });
  });

  it('an atomic write that began under N=1 needs two votes once N is 3', () => {
    const cluster = new ResizeStory({ replicas: 1 });
    const call = cluster.send('p', put('V'), PATIENT);
    raiseUnder(cluster, cluster.key);
    expect(cluster.result(call)).toMatchObject({ failure: { need: 2 } });
  });

  it('a read that began under N=1 needs two replies once N is 3', () => {
    const cluster = new ResizeStory({ replicas: 1 });
    const { story } = cluster;
    const call = story.get('p', PATIENT);
    raiseUnder(cluster, story.key);
    expect(story.failed(call)).toMatchObject({ need: 2, got: 1 });
  });

  it('a change of N waits for a member that is down, even if no node needs its rows', () => {
    const cluster = new ResizeStory({ storage: 5 });
    const reports = cluster.holdIn('filling', 5);
    cluster.world.crash('n3');
    reports.stop();
    cluster.world.run(30_000);
    expect(cluster.topology.move?.phase).toBe('filling');
    cluster.world.start('n3');
    cluster.finish();
    expect(cluster.topology.replicas).toBe(5);
  });
});

// @rule 6, 38
describe('hints while N changes', () => {
  /** Leaves a write on one owner of two, and in an undelivered hint for the third slot. */
  function hintForThirdSlot(cluster: ResizeStory) {
    const { story, world } = cluster;
    const replicas = cluster.replicas(story.key);
    const holder = must(
      world.storage.find((node) => !replicas.includes(node)),
      'a fallback',
    );
    const pages = world.tap({ kind: 'hintPage' }, 'drop');
    cluster.cutOff({ p: replicas.slice(2) });
    world.tap({ from: 'p', to: replicas, kind: 'merge' }, 'drop');
    story.written(story.put('p', 'V', { w: 1 }));
    story.settle();
    const held = () => replicas.slice(0, 2).flatMap((owner) => story.holds(owner));
    expect(held()).toEqual(['V']);
    expect(story.row(holder, 'hints')?.hintSlots).toBe(0b100);
    return { pages, held };
  }

  it('N falls only after a hint for a departing slot has reached the remaining owners', () => {
    const cluster = new ResizeStory({ storage: 4 });
    const reports = cluster.holdIn('switching', 2);
    const { pages, held } = hintForThirdSlot(cluster);
    reports.stop();
    cluster.world.run(20_000);
    expect(cluster.topology).toMatchObject({ move: { phase: 'switching', resize: { replicas: 3 } } });
    pages.stop();
    cluster.finish();
    expect(held()).toEqual(['V', 'V']);
    expect(cluster.story.hints()).toBe(0);
  });

  it('a hint for a slot that a cancelled change of N removed reaches the remaining owners', () => {
    const cluster = new ResizeStory({ storage: 4, replicas: 2 });
    cluster.holdIn('filling', 3);
    const { pages, held } = hintForThirdSlot(cluster);
    cancel(cluster);
    cluster.finish();
    pages.stop();
    cluster.story.untilDrained();
    expect(held()).toEqual(['V', 'V']);
  });
});
