// A cluster that is restored from a backup is a new generation. Its rows descend from those of the original, and its
// fencing tokens must exceed those of every cluster before it.

import { must } from '@circlet/shared/assert.ts';
import { epochBeyond, restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { describe, expect, it } from 'vitest';
import { memoryDisk, restoreOnto } from '../../world/disk.ts';
import { AtomicStory, put } from '../atomic/atomic-story.ts';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 1_000, bytesPerSecond: 2 ** 23, scrubRowsPerSecond: 500, reapEveryMs: 70_000 };
const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
const FOUNDERS = ['n1', 'n2', 'n3'];

const backUp = ({ world }: Story) => ({
  epoch: must(world.newest, 'a topology').epoch,
  pieces: FOUNDERS.flatMap((id) => world.takeBackup(id)),
});

function stopAll({ world }: Story): void {
  for (const id of [...world.coordinators, ...FOUNDERS]) world.crash(id);
}

function startAll({ world }: Story): void {
  for (const id of [...FOUNDERS, ...world.coordinators]) world.start(id);
  world.run(12_000);
}

function restoreCluster(story: Story, { epoch, pieces }: ReturnType<typeof backUp>): void {
  const { world } = story;
  stopAll(story);
  for (const id of FOUNDERS) {
    const disk = restoredDiskId(
      epochBeyond(epoch, story.wallMs),
      world.random.u32().toString(16).padStart(12, '0'),
    );
    world.replaceDisk(id, restoreOnto(memoryDisk(disk), pieces, world.clusterKey));
  }
  startAll(story);
}

// @rule 40
describe('the backup of a drill', () => {
  const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`k${i}`));
  const valuesOf = (story: Story) =>
    [story.key, ...keys].flatMap((key) => story.found(story.get('p', { key, r: 3 })).values);

  /** The drill deletes the original's only key, and writes others. The original then runs again. */
  function afterDrill() {
    const story = new Story({ seed: 1, storage: 4, spares: 1, repair, skew });
    const { world } = story;
    world.crash('n4');
    const context = story.written(story.put('p', 'paid', { w: 3 }));
    const disks = FOUNDERS.map((id) => [id, world.cloneDisk(id)] as const);
    restoreCluster(story, backUp(story));
    story.written(story.remove('p', { context, w: 3 }));
    for (const key of keys) story.written(story.put('p', 'test', { key, w: 3 }));
    const ofDrill = world.takeBackup('n1');
    stopAll(story);
    for (const [id, disk] of disks) world.replaceDisk(id, disk);
    startAll(story);
    return { story, world, ofDrill };
  }

  it('a member that restores the backup of a drill brings none of its writes and deletes into the original cluster', () => {
    const { story, world, ofDrill } = afterDrill();
    world.crash('n1');
    world.restore('n1', ofDrill);
    world.start('n1');
    // It restarts in the middle of the drop.
    world.until(() => world.store('n1').count('rows') <= keys.length, 10_000);
    world.restart('n1');
    world.run(30_000);
    expect(valuesOf(story)).toEqual(['paid']);
    expect(story.holds('n1')).toEqual(['paid']);
    expect(world.logCount('foreign_rows_dropped')).toBe(1);
  });

  it('a member that goes back to a snapshot from before it dropped the rows of a drill drops them again', () => {
    const { story, world, ofDrill } = afterDrill();
    world.crash('n1');
    world.restore('n1', ofDrill);
    const snapshot = world.cloneDisk('n1');
    world.start('n1');
    world.run(30_000);
    world.crash('n1');
    world.replaceDisk('n1', snapshot);
    world.start('n1');
    world.run(90_000);
    expect(valuesOf(story)).toEqual(['paid']);
    expect(story.holds('n1')).toEqual(['paid']);
  });

  it('a new node that has restored the backup of a drill can join the original cluster, without its rows', () => {
    const { story, world, ofDrill } = afterDrill();
    world.restore('n4', ofDrill);
    world.start('n4');
    world.run(6_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.run(60_000);
    expect(world.memberState('n4')).toBe('active');
    expect(valuesOf(story)).toEqual(['paid']);
  });
});

// @rule 30
describe('fencing tokens after a restore', () => {
  it('each of several restores within minutes issues higher tokens, whichever backup it takes', () => {
    const atomic = new AtomicStory({ repair, skew });
    const { story, world } = atomic;
    const tokens = [atomic.written('p', put(0)).revision];
    const restoreAndWrite = (backup: ReturnType<typeof backUp>) => {
      restoreCluster(story, backup);
      tokens.push(atomic.written('p', put(1)).revision, atomic.written('q', put(2)).revision);
    };
    const original = backUp(story);
    restoreAndWrite(original);
    restoreAndWrite(original);
    const ofRestored = backUp(story);
    restoreAndWrite(ofRestored);
    story.written(story.remove('p', { context: story.written(story.put('p', 'to be reaped')) }));
    world.run(3 * repair.reapEveryMs);
    tokens.push(atomic.written('p', put(3)).revision);
    restoreAndWrite(ofRestored);
    restoreAndWrite(original);
    expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => Number(a - b)));
  });

  it('a restored cluster reaps once the clock has reached its epoch', () => {
    const story = new Story({ seed: 2, storage: 3, repair, skew });
    restoreCluster(story, backUp(story));
    story.written(story.remove('p', { context: story.written(story.put('p', 'X')) }));
    expect(story.world.until(() => story.world.newest?.reaped !== undefined, 420_000)).toBeDefined();
  });
});
