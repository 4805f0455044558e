// Nodes copy their stores at different times, while hints, moves and reap rounds change what each store holds. The
// parts of a cluster backup must still hold every acknowledged write between them.

import { assert, must } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { epochBeyond, FIRST_EPOCH_MAX, restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { hexOfGeneration } from '@circlet/storage/core/backup/backups.ts';
import {
  BEFORE_ALL_ROUNDS,
  ONLY_TO_REJOIN,
  originOf,
  setOrigin,
} from '@circlet/storage/core/backup/restored-store.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import type { Store } from '@circlet/storage/core/store/store.ts';
import { type MadeBackup, SteppedBackups } from '@circlet/storage/testing/stepped-backups.ts';
import { describe, expect, it } from 'vitest';
import { memoryDisk, restoredId, restoreOnto } from '../../world/disk.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { AtomicStory, put } from '../atomic/atomic-story.ts';
import { keyNamed, Story, valueOf } from '../story.ts';

const REPAIR = { everyMs: 1_000, bytesPerSecond: 2 ** 23, scrubRowsPerSecond: 500, reapEveryMs: 70_000 };

class BackupStory extends Story {
  readonly backups: Map<string, SteppedBackups>;

  constructor(options: WorldOptions, configure: (backups: SteppedBackups) => void = () => undefined) {
    const all = new Map<string, SteppedBackups>();
    super({
      ...options,
      backups: (name, store) => {
        const backups = new SteppedBackups(store);
        configure(backups);
        all.set(name, backups);
        return backups;
      },
    });
    this.backups = all;
  }

  of(node: string): SteppedBackups {
    return must(this.backups.get(node), node);
  }

  request(nodes = this.world.storage, runMs = 200): void {
    for (const node of nodes) this.world.sendAsCoordinator(node, { kind: 'backupRequest' });
    this.world.run(runMs);
  }

  finish(nodes = this.world.storage): void {
    for (const node of nodes) this.of(node).finish();
  }

  /** The parts of the newest cluster backup, if all that were planned exist. */
  get parts(): readonly MadeBackup[] | undefined {
    const group = this.world.storage.map((node) => this.of(node).made.at(-1)?.group).find(Boolean);
    const parts = group?.nodes.flatMap((node) =>
      this.of(node).made.filter((each) => each.group?.id === group.id),
    );
    return (parts?.length ?? 0) + (group?.absent?.length ?? 0) === group?.nodes.length ? parts : undefined;
  }

  /** Returns a function that gives the values of a key in the newest cluster backup. */
  restored(): (key?: Uint8Array) => readonly string[] {
    const pieces = must(this.parts, 'a complete cluster backup').flatMap((part) => part.pieces);
    const store = restoreOnto(memoryDisk('0'.repeat(32)), pieces, this.world.clusterKey).open();
    return (key = this.key) => {
      const found = store.get('rows', locate(key));
      return found.kind === 'found'
        ? liveSiblings(stateOf(decodeRow(found.value))).map((each) => valueOf(each))
        : [];
    };
  }

  /** Leaves a write in hints alone, and returns the function that lets them be delivered. */
  writeToFallbacks(value: string): () => void {
    const { world } = this;
    const offers = world.tap({ kind: 'hintOffer' }, 'drop');
    for (const node of this.owners) world.crash(node);
    world.run(10_000);
    this.written(this.put('p', value));
    for (const node of this.owners) world.start(node);
    world.run(10_000);
    assert(
      this.owners.every((node) => this.holds(node).length === 0),
      'no owner has the write',
    );
    return () => offers.stop();
  }
}

const markAsShare = (store: Store) =>
  setOrigin(store, { ...must(originOf(store), 'an origin'), epoch: BEFORE_ALL_ROUNDS });

const areActive = ({ world }: Story) => world.storage.every((id) => world.memberState(id) === 'active');

// @rule 32
describe('a cluster backup', () => {
  it('a cluster backup is complete although two members cannot reach each other', () => {
    const story = new BackupStory({ seed: 1 });
    story.world.tap({ from: ['n1', 'n3'], to: ['n1', 'n3'] }, 'drop');
    story.request(story.world.storage, 5_000);
    story.finish();
    expect(story.parts).toHaveLength(story.world.storage.length);
  });

  it('a cluster backup holds a hint that is delivered after its owners have copied, and before its holders have', () => {
    const story = new BackupStory({ seed: 1 });
    const deliver = story.writeToFallbacks('X');
    story.request();
    story.finish(story.owners);
    deliver();
    story.world.run(5_000);
    expect(story.holds(story.A)).toEqual(['X']);
    story.finish();
    expect(story.restored()()).toEqual(['X']);
    story.untilDrained();
  });

  it('no node copies its part of a cluster backup until every node keeps its hints', () => {
    const story = new BackupStory({ seed: 2 });
    const deliver = story.writeToFallbacks('X');
    story.request(story.owners);
    story.finish(story.owners);
    deliver();
    expect(story.untilDrained()).toBeLessThan(2_000);
    story.request(story.fallbacks);
    story.finish();
    expect(story.restored()()).toEqual(['X']);
  });

  it('a cluster backup holds a row that moves to a node that has already copied', () => {
    const story = new BackupStory({ seed: 3, storage: 2, spares: 1, replicas: 1 });
    const { world } = story;
    const keys = Array.from({ length: 20 }, (_, i) => keyNamed(`k${i}`));
    for (const key of keys) story.written(story.put('p', 'X', { key }));
    const refill = world.tap({ kind: 'refillResponse' }, 'drop');
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n2'] })).toBeUndefined();
    world.run(5_000);
    story.request();
    story.finish(['n2']);
    refill.stop();
    expect(world.until(() => areActive(story) && world.newest?.move === undefined, 90_000)).toBeDefined();
    world.run(5_000);
    story.finish();
    expect(keys.map(story.restored())).toEqual(keys.map(() => ['X']));
    world.run(5_000);
    expect(world.store('n1').count('rows')).toBeLessThan(keys.length);
  });

  it('reap rounds wait for a cluster backup, so a replica that missed a delete cannot undo it', () => {
    const story = new BackupStory({ seed: 4, storage: 3, repair: REPAIR });
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    const missed = world.tap({ to: C, kind: ['lead', 'merge', 'rowsResponse', 'treeRoots'] }, 'drop');
    story.written(story.remove('p', { context }));
    story.request();
    expect(story.holds(C)).toEqual(['X']);
    story.finish([C]);
    missed.stop();
    world.run(3 * REPAIR.reapEveryMs);
    story.finish([A, B]);
    expect(story.restored()()).toEqual([]);
    expect(world.until(() => world.newest?.reaped !== undefined, REPAIR.reapEveryMs)).toBeDefined();
  });

  it('no reap round begins while its initiator holds for a backup, although the ready check has passed', () => {
    const story = new BackupStory({ seed: 1, storage: 3, repair: REPAIR });
    const { world } = story;
    story.written(story.remove('p', { context: story.written(story.put('p', 'X', { w: 3 })), w: 3 }));
    let isChecked = false;
    world.tap({ kind: 'reapReady', where: () => (isChecked = true) }, 'watch');
    expect(world.until(() => isChecked, 200_000)).toBeDefined();
    world.run(100);
    story.request();
    for (const node of world.storage)
      expect(story.of(node)).toMatchObject({ state: { status: 'running' }, hold: { keepsHints: true } });
    expect(world.newest?.reaping).toBeUndefined();
    world.run(10_000);
    story.finish();
    expect(story.parts, 'the parts of a complete backup').toBeDefined();
  });

  it('an old copy of a disk that is reattached during a reap round brings no deleted key into a cluster backup', () => {
    const story = new BackupStory({ seed: 2, storage: 3, repair: REPAIR });
    const { world } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    const old = world.cloneDisk('n3');
    story.written(story.remove('p', { context, w: 3 }));
    const slow = world.tap({ from: 'n2', kind: 'reapReport' }, 'drop');
    expect(world.until(() => world.newest?.reaping !== undefined, 200_000)).toBeDefined();
    world.run(2_000);
    world.tap({ kind: ['treeRoots', 'rowsResponse'] }, 'drop');
    world.crash('n3');
    world.replaceDisk('n3', old);
    world.start('n3');
    world.run(4_000);
    story.request();
    expect(story.holds('n3')).toEqual(['X']);
    story.finish(['n3']);
    slow.stop();
    expect(world.until(() => world.newest?.reaped !== undefined, 10_000)).toBeDefined();
    world.run(5_000);
    story.finish(['n1', 'n2']);
    expect(story.parts === undefined ? [] : story.restored()()).toEqual([]);
  });

  it('a hint discard during a cluster backup does not remove from it a write that the owners have received', () => {
    const story = new BackupStory({ seed: 1 });
    const { world } = story;
    const deliver = story.writeToFallbacks('X');
    story.request();
    story.finish(story.owners);
    deliver();
    world.run(5_000);
    let last: MessageOf<'discardResponse'> | undefined;
    world.tap(
      { kind: 'discardResponse', where: (each) => each.kind === 'discardResponse' && !!(last = each) },
      'watch',
    );
    for (const holder of story.fallbacks) {
      for (const target of story.owners) {
        world.sendAsCoordinator(holder, { kind: 'discardRequest', id: 1, target, previewId: undefined });
        world.run(100);
        world.sendAsCoordinator(holder, {
          kind: 'discardRequest',
          id: 2,
          target,
          previewId: last?.previewId,
        });
        world.run(100);
      }
    }
    story.finish();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X']);
    expect(story.parts === undefined ? ['X'] : story.restored()()).toEqual(['X']);
  });

  it('rows that a cluster backup keeps on a former owner bring nothing back when their vnodes return', () => {
    const story = new BackupStory({ seed: 3, storage: 5, spares: 1, repair: REPAIR });
    const { world } = story;
    const keys = Array.from({ length: 20 }, (_, i) => keyNamed(`k${i}`));
    const contexts = keys.map((key) => story.written(story.put('p', 'X', { key, w: 3 })));
    const isSettled = () => areActive(story) && world.newest?.move === undefined;
    world.run(3_000);
    const refill = world.tap({ kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n2', { verb: 'join', names: ['n5'] })).toBeUndefined();
    world.run(3_000);
    story.request();
    story.finish(['n1', 'n5']);
    refill.stop();
    expect(world.until(isSettled, 90_000)).toBeDefined();
    for (const [i, key] of keys.entries())
      story.written(story.remove('p', { key, context: must(contexts[i], 'a context'), w: 3 }));
    expect(keys.flatMap((key) => world.storage.flatMap((node) => story.holds(node, key)))).toContain('X');
    world.run(80_000);
    expect(world.operator.change('n2', { verb: 'leave', names: ['n5'] })).toBeUndefined();
    expect(world.until(() => world.newest?.members.length === 4, 90_000)).toBeDefined();
    story.finish();
    world.run(10_000);
    expect(keys.flatMap((key) => story.found(story.get('p', { key, r: 3 })).values)).toEqual([]);
  });

  it('while a member is down, the others make a degraded backup, which holds a hint that is delivered meanwhile', () => {
    const story = new BackupStory({ seed: 5 });
    const { world, A, B, C } = story;
    const deliver = story.writeToFallbacks('X');
    world.crash(C);
    story.request([A, B, ...story.fallbacks], 4_000);
    story.finish([A, B]);
    deliver();
    world.run(5_000);
    story.finish();
    expect(story.parts?.[0]?.group?.absent).toEqual([C]);
    expect(story.restored()()).toEqual(['X']);
    expect(story.of(A).topology).toEqual(world.newest);
  });

  it.each([
    ['most members are', 3, ['n1']],
    ['every owner of a key is', 1, ['n1', 'n2']],
  ])('while %s absent, the others back up alone, and hold nothing', (_, replicas, nodes) => {
    const story = new BackupStory({ seed: 5, storage: 3, replicas });
    story.request(nodes, 4_000);
    expect(story.of('n1')).toMatchObject({ state: { status: 'running' }, hold: { keepsRows: false } });
    story.finish();
    expect(story.of('n1').made).toMatchObject([{ group: undefined }]);
  });

  it('a node that has given up on a cluster backup does not tell a peer that it holds', () => {
    const story = new BackupStory({ seed: 5, storage: 3, replicas: 1 });
    story.request(['n1', 'n2']);
    const announced = story.world.tap({ from: 'n2', to: 'n1', kind: 'backupHold' }, 'hold');
    story.world.run(4_000);
    const replies = story.world.tap({ from: 'n1', kind: 'backupHold' }, 'watch');
    announced.release();
    story.world.run(200);
    expect(announced.seen > 0).toBe(true);
    expect(replies.seen).toBe(0);
  });

  it('two cluster backups in quick succession are both complete, and take the latest time that a node asks for', () => {
    const story = new BackupStory({ seed: 6, storage: 3 });
    const stamps = [7_000, 9_000].map((stampMs) => {
      story.of(story.B).nextStampMs = stampMs;
      story.request(story.world.storage, 20);
      story.finish();
      return story.parts?.map(({ group }) => group?.stampMs);
    });
    expect(stamps).toEqual([Array(3).fill(7_000), Array(3).fill(9_000)]);
  });

  it.each([
    ['due', 'soon', true],
    ['due', 'later', false],
    ['retry', 'soon', false],
  ] as const)(
    'a node whose backup is %s and peers whose backups come %s make a cluster backup: %s',
    (own, others, is) => {
      const story = new BackupStory({ seed: 7, storage: 3 });
      for (const node of story.owners) story.of(node).schedule = node === story.A ? own : others;
      story.world.run(6_000);
      story.finish();
      expect(story.owners.map((node) => story.of(node).made.length)).toEqual(is ? [1, 1, 1] : [1, 0, 0]);
      expect(story.parts !== undefined).toBe(is);
    },
  );

  it('a first backup waits until every member can take part, and begins as soon as the last one can', () => {
    const story = new BackupStory({ seed: 8, storage: 3 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'V'));
    for (const node of [A, B]) story.of(node).schedule = 'first';
    world.run(10_000);
    story.finish();
    expect(story.owners.flatMap((node) => story.of(node).made)).toEqual([]);
    expect(story.owners.filter((node) => story.of(node).hold.keepsRows)).toEqual([]);
    story.of(C).schedule = 'first';
    world.run(2_000);
    story.finish();
    expect(story.parts).toHaveLength(3);
    expect(story.restored()()).toEqual(['V']);
  });

  it('a first backup that a partition has prevented is tried again', () => {
    const story = new BackupStory({ seed: 9, storage: 3 });
    const holds = story.world.tap({ kind: 'backupHold' }, 'drop');
    for (const node of story.owners) story.of(node).schedule = 'first';
    story.world.run(10_000);
    holds.stop();
    story.world.run(60_000);
    story.finish();
    expect(story.parts).toHaveLength(3);
  });

  it('a requested backup goes on without a member that is down, even if it meets the wait for a first backup', () => {
    const story = new BackupStory({ seed: 10, storage: 3 });
    const { world, A, B, C } = story;
    world.crash(C);
    for (const node of [A, B]) story.of(node).schedule = 'first';
    expect(world.until(() => story.of(A).hold.isWaiting && story.of(B).hold.isWaiting, 2_000)).toBeDefined();
    story.request([A, B], 6_000);
    story.finish([A, B]);
    expect(story.parts?.map(({ group }) => group?.absent)).toEqual([[C], [C]]);
  });

  it('a complete cluster backup has the last acknowledged write of every key, beside moves, crashes and lost frames', () => {
    const outcomes = seeds(40).map(backUpUnderFaults);
    expect(outcomes.filter((isComplete) => isComplete).length).toBeGreaterThan(outcomes.length / 2);
  });
});

/** Returns whether the backup became complete. */
function backUpUnderFaults(seed: number): boolean {
  const story = new BackupStory({ seed, storage: 5, spares: 1, replicas: 1 + (seed % 3), repair: REPAIR });
  const { world } = story;
  const below = (bound: number) => world.random.u32() % bound;
  const written = new Map<number, { context: Context; value: string }>();
  world.run(3_000);
  const offers = world.tap({ kind: ['hintOffer', 'treeRoots', 'refillResponse'] }, 'drop');
  for (let round = 0; round < 2; round++) {
    const down = world.storage
      .slice(0, 4)
      .filter(() => below(3) === 0)
      .slice(0, 1 + (seed % 2));
    for (const node of down) world.crash(node);
    world.run(2_000);
    for (let i = 0; i < 12; i++) {
      const options = {
        key: keyNamed(`k${i}`),
        w: 1,
        ...(written.has(i) && { context: must(written.get(i), 'a write').context }),
      };
      const response = story.response(story.put('p', `${round}`, options));
      if (response.kind === 'written') written.set(i, { context: response.context, value: `${round}` });
      else written.delete(i);
    }
    for (const node of down) world.start(node);
    world.run(10_000);
  }
  expect(world.operator.change('n1', { verb: 'join', names: ['n5'] })).toBeUndefined();
  world.run(3_000);
  world.bus.weather = { loss: 0.05, duplicate: 0.1, delay: 0.1, delayMs: 300 };
  world.time.after(below(3_000), () => offers.stop());
  for (const node of world.storage.toSorted(() => below(3) - 1)) story.request([node], below(400));
  for (let i = 0; i < 30; i++) {
    story.of(must(world.storage[below(5)], 'a node')).step();
    world.run(below(1_500));
  }
  story.finish();
  if (story.parts?.length !== world.storage.length) return false;
  const valuesOf = story.restored();
  for (const [i, { value }] of written) expect(valuesOf(keyNamed(`k${i}`)), `seed ${seed}`).toContain(value);
  return true;
}

// @rule 12
describe('founding a cluster beside backups', () => {
  function afterTotalLoss(storage: number, options: Partial<WorldOptions> = {}) {
    let hasEarlierData: boolean | undefined = false;
    const story = new BackupStory({ seed: 8, storage, replicas: storage, ...options }, (backups) => {
      backups.hasEarlierData = hasEarlierData;
    });
    const { world } = story;
    story.written(story.put('p', 'X', { w: storage }));
    const pieces = world.takeBackup('n1');
    for (const id of [...world.coordinators, ...world.storage]) world.crash(id);
    for (const id of world.storage) world.wipe(id);
    hasEarlierData = true;
    const start = () => {
      for (const id of [...world.storage, ...world.coordinators]) world.start(id);
      world.run(20_000);
    };
    return { story, world, pieces, start };
  }

  it.each([1, 3])(
    '%i founders that have all lost their disks raise an alarm, and found no empty cluster',
    (nodes) => {
      const { world, start } = afterTotalLoss(nodes);
      start();
      expect(world.newest).toBeUndefined();
      expect(world.logCount('founding_refused')).toEqual(nodes);
    },
  );

  it('founders raise an alarm, and wait, until they know whether there are backups', () => {
    const { story, world } = afterTotalLoss(3);
    for (const id of world.storage) world.start(id);
    for (const id of world.storage) story.of(id).hasEarlierData = undefined;
    world.run(20_000);
    expect(world.newest).toBeUndefined();
    expect(world.logCount('founding_refused')).toBe(3);
    for (const id of world.storage) story.of(id).hasEarlierData = false;
    expect(world.until(() => areActive(story), 5_000)).toBeDefined();
  });

  it('one restored founder lets the empty ones found a cluster, which starts at the epoch in its disk id', () => {
    const { story, world, pieces, start } = afterTotalLoss(3);
    const epoch = epochBeyond(1, story.wallMs);
    world.replaceDisk(
      'n2',
      restoreOnto(memoryDisk(restoredDiskId(epoch, 'a'.repeat(12))), pieces, world.clusterKey),
    );
    start();
    expect(world.newest?.epoch).toBeGreaterThanOrEqual(epoch);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X']);
    expect(world.logCount('founding_refused')).toBe(0);
  });

  it.each([
    ['only to rejoin', (store: Store) => store.writeMeta(ONLY_TO_REJOIN, Uint8Array.of(1))],
    ['with its share of a cluster backup', markAsShare],
  ])('a founder that was restored %s founds no cluster with empty ones', (_, mark) => {
    const { world, pieces, start } = afterTotalLoss(3);
    const disk = restoreOnto(memoryDisk(restoredId('c'.repeat(32))), pieces, world.clusterKey);
    const store = disk.open();
    store.begin();
    mark(store);
    store.commit();
    world.replaceDisk('n2', disk);
    start();
    expect(world.newest).toBeUndefined();
    expect(world.logCount('founding_refused')).toBe(1);
  });

  it.each([
    ['one generation start a cluster', undefined, 0],
    ['two generations refuse to start a cluster', 'd711', 1],
  ])('founders that were restored from %s', (_, otherSource, refusals) => {
    const { world, pieces, start } = afterTotalLoss(3);
    const restored = (digits: string) =>
      restoreOnto(memoryDisk(restoredDiskId(1, digits)), pieces, world.clusterKey);
    const origin = must(originOf(restored('0'.repeat(12)).open()), 'an origin');
    const source = hexOfGeneration(origin.generation).slice(0, 4);
    world.replaceDisk('n1', restored(`${source}11111111`));
    world.replaceDisk('n2', restored(`${otherSource ?? source}22222222`));
    start();
    expect(world.newest === undefined).toEqual(refusals > 0);
    expect(world.logCount('founding_refused')).toEqual(refusals);
  });

  it('one lost disk is refilled beside backups, without an alarm', () => {
    let hasEarlierData = false;
    const story = new BackupStory(
      { seed: 9, storage: 3 },
      (backups) => (backups.hasEarlierData = hasEarlierData),
    );
    hasEarlierData = true;
    story.world.crash(story.A);
    story.world.wipe(story.A);
    story.world.start(story.A);
    expect(story.world.until(() => areActive(story), 60_000)).toBeDefined();
    expect(story.world.logCount('founding_refused')).toBe(0);
  });

  it('a disk that was filled for founding, but replaces one of a running cluster, brings back no reaped key', () => {
    const story = new BackupStory({ seed: 10, storage: 3, repair: REPAIR });
    const { world, A } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    const disk = restoreOnto(memoryDisk(restoredId('b'.repeat(32))), world.takeBackup(A), world.clusterKey);
    const store = disk.open();
    store.begin();
    markAsShare(store);
    store.commit();
    story.written(story.remove('p', { context, w: 3 }));
    expect(world.until(() => story.owners.every((node) => !story.row(node)), 400_000)).toBeDefined();
    world.crash(A);
    world.replaceDisk(A, disk);
    world.start(A);
    expect(world.until(() => areActive(story), 60_000)).toBeDefined();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });
});

it('a cluster that is founded at the highest epoch reaps, moves and serves the coordinators of the lost one', () => {
  const atomic = new AtomicStory({ storage: 4, spares: 1, repair: REPAIR });
  const { story, world } = atomic;
  const founders = ['n1', 'n2', 'n3'];
  const stale = story.written(story.put('p', 'X', { w: 3 }));
  atomic.written('p', put(1));
  const pieces = founders.flatMap((id) => world.takeBackup(id));
  const lost = atomic.written('p', put(2)).revision;
  for (const id of world.storage) world.crash(id);
  for (const [i, id] of founders.entries()) {
    const disk = memoryDisk(restoredDiskId(FIRST_EPOCH_MAX, `${i}`.repeat(12)));
    world.replaceDisk(id, restoreOnto(disk, pieces, world.clusterKey));
  }
  world.wipe('n4');
  for (const id of world.storage) world.start(id);
  world.run(30_000);
  expect(atomic.read('p')).toBe(1);
  expect(atomic.written('p', put(3)).revision).toBeGreaterThan(lost);
  story.written(story.remove('p', { context: stale, w: 3 }));
  expect(world.operator.change('n2', { verb: 'join', names: ['n4'] })).toBeUndefined();
  expect(world.until(() => world.storage.every((id) => !story.row(id)), 400_000)).toBeDefined();
  expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
});
