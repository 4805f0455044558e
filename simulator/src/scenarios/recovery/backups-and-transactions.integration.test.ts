// Transfers run while the nodes copy their stores slowly, one after the other. The balances in the backup must sum to 0.

import { assert, must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { epochBeyond, restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { expect, it } from 'vitest';
import { backedUpContents, backedUpValues } from '../../checks/atomic/backed-up.ts';
import { ClusterBackups, type MadeClusterBackup } from '../../world/cluster-backups.ts';
import { memoryDisk, restoreOnto } from '../../world/disk.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { actionOf, atomicKeyNamed } from '../atomic-calls.ts';
import { AtomicCalls, increment } from '../atomic/atomic-story.ts';

const ACCOUNTS = Array.from({ length: 151 }, (_, i) => atomicKeyNamed(`account-${i}`));
const sum = (balances: readonly number[]) => balances.reduce((a, b) => a + b, 0);

class Bank extends AtomicCalls {
  readonly backups: ClusterBackups;
  failed = 0;
  slowestMs = 0;
  /** Whether the first account pays for every transfer, so that they commit in groups. */
  hasPopularAccount = false;
  private transfers = 0;

  constructor(options: Partial<WorldOptions> = {}) {
    const backups = new ClusterBackups();
    super({ storage: 5, coordinators: 1, ...options, backups: backups.open });
    this.backups = backups;
    this.world.run(3_000);
    this.trade(300);
  }

  /** Runs the world, and begins transfers at a fixed rate, so that one that waits holds no other up. */
  trade(ms: number, everyMs = 10): void {
    for (let left = ms; left > 0; left -= everyMs) {
      this.transfer();
      this.world.run(everyMs);
    }
  }

  request(nodes = this.world.storage): void {
    for (const node of nodes) this.world.sendAsCoordinator(node, { kind: 'backupRequest' });
  }

  copy(nodes = this.world.storage): MadeClusterBackup | undefined {
    for (const node of nodes) {
      while (this.backups.step(this.world, node, 8)) this.trade(10);
    }
    return this.backups.made.at(-1);
  }

  /** Finishes the backup, which must be a cut with some transfers, and returns its balances. */
  balances(): readonly number[] {
    const { isCut, pieces } = must(this.copy(), 'a cluster backup');
    const balances = backedUpContents(pieces, ACCOUNTS, this.world.clusterKey).map((each) =>
      Number(each ?? 0),
    );
    assert(isCut && balances.some((each) => each !== 0), 'the backup is a cut with transfers');
    return balances;
  }

  /** Runs until a node tells another of its snapshot. */
  untilFirstSnapshot(): void {
    const told = this.world.tap({ kind: 'backupCut' }, 'watch');
    must(
      this.world.until(() => told.seen > 0, 10_000),
      'a node takes its snapshot',
    );
  }

  private transfer(): void {
    const { world } = this;
    const [amount, sentMs] = [++this.transfers, world.nowMs];
    const operations = [-amount, amount].map((by, i) => {
      const action = actionOf(world, increment(by), undefined);
      assert(action.kind === 'patch', 'an increment is a patch');
      const account = this.hasPopularAccount
        ? i * (1 + (amount % (ACCOUNTS.length - 1)))
        : (2 * amount + i) % ACCOUNTS.length;
      return { key: must(ACCOUNTS[account], 'an account'), action };
    });
    const request = {
      operations,
      identity: undefined,
      atMs: this.story.wallMs,
      timeoutMs: TIMEOUT_MS_DEFAULT,
    };
    world.submitTransaction('p', request, ({ result }) => {
      if (result.kind === 'failed') this.failed++;
      this.slowestMs = Math.max(this.slowestMs, world.nowMs - sentMs);
    });
  }
}

/** Restores a backup into a smaller cluster, and writes and reads every account there. */
function restoredBalances({ pieces }: MadeClusterBackup): readonly number[] {
  const restored = new AtomicCalls({ seed: 2, storage: 3 });
  const { world } = restored;
  for (const pod of [...world.coordinators, ...world.storage]) world.crash(pod);
  for (const [i, node] of world.storage.entries()) {
    const disk = memoryDisk(restoredDiskId(epochBeyond(1, restored.story.wallMs), `${i}`.repeat(12)));
    world.replaceDisk(node, restoreOnto(disk, pieces, world.clusterKey));
  }
  world.startAll();
  world.run(30_000);
  return ACCOUNTS.map((key) => {
    restored.key = key;
    restored.written('p', increment(0));
    return Number(restored.read('p'));
  });
}

const BARRIER = ['backupHold', 'allHolds', 'backupCut'] as const;

// @rule 56
it('a smaller cluster that is restored from a slow backup has whole transfers, and can write every account', () => {
  const bank = new Bank();
  bank.trade(20, 0.5);
  bank.request();
  bank.trade(10, 0.5);
  const backedUp = bank.balances();
  expect(sum(backedUp)).toBe(0);
  expect(restoredBalances(must(bank.backups.made[0], 'the backup'))).toEqual(backedUp);
});

// @rule 59
it('backups that catch groups before and after their commits restore whole transfers', () => {
  const bank = new Bank();
  bank.hasPopularAccount = true;
  const caught = new Set<string>();
  for (let i = 0; i < 12 && caught.size < 2; i++) {
    bank.trade(5 + i, 0.25);
    bank.request();
    bank.trade(10, 0.25);
    const backedUp = bank.balances();
    expect(sum(backedUp)).toBe(0);
    const backup = must(bank.backups.made[i], 'the backup');
    const { intent } = backedUpValues(backup.pieces, bank.world.clusterKey)(must(ACCOUNTS[0], 'an account'));
    const phase = intent?.commit === undefined ? 'held' : 'committed';
    if (intent?.updates === undefined || caught.has(phase)) continue;
    caught.add(phase);
    expect(restoredBalances(backup)).toEqual(backedUp);
  }
  expect([...caught].toSorted()).toEqual(['committed', 'held']);
  expect(bank.failed).toBe(0);
});

it.each([5, 30])(
  'two backups of %i nodes in a row are cuts, and neither fails or stalls a transfer',
  (storage) => {
    const bank = new Bank({ storage, vnodes: 64 });
    for (let i = 0; i < 2; i++) {
      bank.request();
      bank.trade(50);
      expect(sum(bank.balances())).toBe(0);
    }
    expect(bank.backups.made).toHaveLength(2);
    expect(bank.failed).toBe(0);
    expect(bank.slowestMs).toBeLessThan(100);
  },
);

it('a backup without a dead member is a cut, and transfers do not wait for that member', () => {
  const bank = new Bank();
  // The nodes then tick, and so give up on n5, at different times.
  for (const node of ['n1', 'n2', 'n3']) {
    bank.world.restart(node);
    bank.world.run(1_300);
  }
  bank.world.crash('n5');
  bank.world.run(10_000);
  bank.slowestMs = 0;
  bank.request();
  bank.trade(4_000, 40);
  expect(sum(bank.balances())).toBe(0);
  expect(bank.backups.made).toMatchObject([{ absent: ['n5'] }]);
  expect(bank.slowestMs).toBeLessThan(100);
});

it.each([
  [
    'a join',
    { spares: 1 },
    ({ world }: Bank) => world.operator.change('n1', { verb: 'join', names: ['n5'] }),
  ],
  ['a change of N', {}, ({ world }: Bank) => world.operator.resize('n1', 1)],
  [
    'a removal',
    {},
    ({ world }: Bank) => {
      world.crash('n5');
      world.run(70_000);
      return world.operator.change('n1', { verb: 'remove', names: ['n5'] });
    },
  ],
])('a backup is a cut although %s ends while it is copied', (_, options, change) => {
  const bank = new Bank(options);
  const { world } = bank;
  const refills = world.tap({ kind: 'refillResponse' }, 'drop');
  expect(change(bank)).toBeUndefined();
  bank.trade(2_000, 100);
  bank.request();
  bank.trade(4_000, 100);
  bank.copy(['n1', 'n5']);
  for (const node of world.storage) bank.backups.step(world, node, 1);
  expect(world.newest?.move).toBeDefined();
  refills.stop();
  bank.trade(90_000, 1_000);
  expect(world.newest?.move).toBeUndefined();
  expect(sum(bank.balances())).toBe(0);
});

it('a backup is a cut although one node takes its snapshot late, and another leads and votes without taking part', () => {
  const bank = new Bank({ vnodes: 64 });
  const { world } = bank;
  const hold = world.tap({ from: 'n2', to: 'n1', kind: 'backupHold' }, 'hold');
  const news = world.tap({ to: 'n1', kind: 'backupCut' }, 'drop');
  bank.request(['n1', 'n2', 'n3', 'n4']);
  world.run(2_000);
  hold.release();
  bank.untilFirstSnapshot();
  bank.trade(600, 5);
  news.stop();
  world.run(500);
  expect(sum(bank.balances())).toBe(0);
});

it('a backup is a cut although two members cannot reach each other', () => {
  const bank = new Bank();
  bank.world.partition('n1', 'n3');
  bank.request();
  bank.trade(300);
  expect(sum(bank.balances())).toBe(0);
});

it('if a node does not confirm its snapshot, transfers go on, and the backup is no cut', () => {
  const bank = new Bank();
  bank.world.tap({ from: 'n1', kind: 'backupCut' }, 'drop');
  bank.request();
  bank.trade(3_000, 200);
  expect(bank.copy()?.isCut).toBe(false);
  expect(bank.slowestMs).toBeLessThan(3_000);
  expect(bank.failed).toBe(0);
});

it('a backup without most owners of a key is no cut', () => {
  const bank = new Bank();
  bank.request(['n1', 'n2', 'n3']);
  bank.world.run(4_000);
  expect(bank.copy()).toMatchObject({ absent: ['n4', 'n5'], isCut: false });
});

it('a node that restarts before all have their snapshots has no part in the backup', () => {
  const bank = new Bank();
  const late = bank.world.tap({ to: 'n1', kind: BARRIER }, 'hold');
  bank.request();
  bank.world.run(50);
  bank.copy(['n2']);
  bank.world.restart('n2');
  late.release();
  bank.world.run(4_000);
  expect(bank.copy()).toBeUndefined();
});
