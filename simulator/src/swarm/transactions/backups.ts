import type { FullKey } from '@circlet/shared/ring/key.ts';
import { backedUpContents } from '../../checks/atomic/backed-up.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import type { View } from '../../checks/transactions/orders.ts';
import type { ClusterBackups } from '../../world/cluster-backups.ts';
import type { World } from '../../world/world.ts';
import { Draw } from '../draw.ts';
import type { ClientsOptions } from '../operation.ts';
import { ACCOUNTS, balanceOf, STOCK } from './keys.ts';

/** By then even a slow node has seen the request. */
const BEGIN_MS = 3_000;
const FIRST_TURN_MS = 30;
/** Orders come in crowds, and one backup for each crowd is enough. */
const ORDERS_SHARE = 0.05;

/** Makes cluster backups around the plan's transfers and orders. Each node pauses after each account and the stock, for a time of its own. */
export function scheduleBackups(
  { plan, story: { world }, narrate }: ClientsOptions,
  backups: ClusterBackups,
  ledgers: readonly AtomicLedger[],
): void {
  const stops = [...ACCOUNTS, STOCK].flatMap((i) => ledgers[i] ?? []).map(({ key }) => key);
  for (const step of plan.steps) {
    if (step.kind !== 'transaction' || step.verb === 'read') continue;
    // Each step has its own draws, so that shrinking a plan leaves the other backups as they are.
    const draw = new Draw(plan.seed ^ Math.imul(step.id + 1, 0x9e3779b1));
    const isTransfer = ACCOUNTS.some((key) => step.atomicKeys.includes(key));
    if (!isTransfer && !(step.verb === 'order' && draw.chance(ORDERS_SHARE))) continue;
    const offsetMs = !isTransfer || draw.chance(0.5) ? draw.scale(1, 40) : -draw.scale(30, 1_000);
    world.time.after(Math.max(0, step.atMs + offsetMs), () => {
      if (world.storage.some((node) => backups.isBusy(world, node))) return;
      narrate('a cluster backup is requested');
      const absent = draw.chance(0.2) ? draw.pick(world.storage) : undefined;
      for (const node of world.storage)
        if (node !== absent) backUp(world, backups, node, stops, draw.scale(100, 1_500));
    });
  }
}

function backUp(
  world: World,
  backups: ClusterBackups,
  node: string,
  stops: readonly FullKey[],
  pauseMs: number,
): void {
  const requestedMs = world.nowMs;
  const turn = (): void => {
    backups.copyThrough(world, node, stops);
    const mayBegin = world.isFrozen(node) || world.nowMs < requestedMs + BEGIN_MS;
    if (mayBegin || backups.isBusy(world, node)) world.time.after(pauseMs, turn);
  };
  if (world.isRunning(node) && world.sendAsCoordinator(node, { kind: 'backupRequest' }))
    world.time.after(FIRST_TURN_MS, turn);
}

/** Restores every backup that is a cut, and checks the sum of its balances (invariant 22). */
export function checkBackups(
  { story: { world }, blame, narrate }: ClientsOptions,
  backups: ClusterBackups,
  ledgers: readonly AtomicLedger[],
): void {
  const accounts = ACCOUNTS.flatMap((i) => ledgers[i] ?? []);
  if (accounts.some(({ excused }) => excused !== undefined)) return;
  const keys = accounts.map(({ key }) => key);
  for (const [i, { isCut, pieces }] of backups.made.entries()) {
    if (!isCut) continue;
    const balances = backedUpContents(pieces, keys, world.clusterKey).map(balanceOf);
    const what = `cluster backup ${i + 1} has the balances ${balances.join(', ')}`;
    narrate(what);
    if (balances.reduce((a, b) => a + b) !== 0) blame('I22', `${what}, which do not sum to 0`);
  }
}

/** Restores every backup that is a cut, and returns what it holds of the shop. */
export function backedUpShops(
  world: World,
  backups: ClusterBackups,
  ledgers: readonly AtomicLedger[],
): View[] {
  const keys = ledgers.slice(STOCK).map(({ key }) => key);
  return backups.made.flatMap(({ isCut, pieces }, i) => {
    if (!isCut) return [];
    const contents = backedUpContents(pieces, keys, world.clusterKey);
    const values = new Map(contents.map((content, key) => [STOCK + key, { content }]));
    return { name: `cluster backup ${i + 1}`, tick: 0, values };
  });
}
