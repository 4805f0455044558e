import type { FullKey } from '@circlet/shared/ring/key.ts';
import { backedUpContents } from '../../checks/atomic/backed-up.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import type { ClusterBackups } from '../../world/cluster-backups.ts';
import type { World } from '../../world/world.ts';
import { Draw } from '../draw.ts';
import type { ClientsOptions } from '../operation.ts';
import { ACCOUNTS, balanceOf } from './keys.ts';

/** By then even a slow node has seen the request. */
const BEGIN_MS = 3_000;
const FIRST_TURN_MS = 30;

/** Makes cluster backups around the plan's transfers. Each node pauses after each account, for a time of its own. */
export function scheduleBackups(
  { plan, story: { world }, narrate }: ClientsOptions,
  backups: ClusterBackups,
  ledgers: readonly AtomicLedger[],
): void {
  const accounts = accountsOf(ledgers).map(({ key }) => key);
  for (const step of plan.steps) {
    if (
      step.kind !== 'transaction' ||
      step.verb === 'read' ||
      !ACCOUNTS.some((key) => step.atomicKeys.includes(key))
    )
      continue;
    // Each step has its own draws, so that shrinking a plan leaves the other backups as they are.
    const draw = new Draw(plan.seed ^ Math.imul(step.id + 1, 0x9e3779b1));
    const offsetMs = draw.chance(0.5) ? draw.scale(1, 40) : -draw.scale(30, 1_000);
    world.time.after(Math.max(0, step.atMs + offsetMs), () => {
      if (world.storage.some((node) => backups.isBusy(world, node))) return;
      narrate('a cluster backup is requested');
      const absent = draw.chance(0.2) ? draw.pick(world.storage) : undefined;
      for (const node of world.storage)
        if (node !== absent) backUp(world, backups, node, accounts, draw.scale(100, 1_500));
    });
  }
}

function backUp(
  world: World,
  backups: ClusterBackups,
  node: string,
  accounts: readonly FullKey[],
  pauseMs: number,
): void {
  const requestedMs = world.nowMs;
  const turn = (): void => {
    backups.copyThrough(world, node, accounts);
    const mayBegin = world.isFrozen(node) || world.nowMs < requestedMs + BEGIN_MS;
    if (mayBegin || backups.isBusy(world, node)) world.time.after(pauseMs, turn);
  };
  if (world.isRunning(node) && world.sendAsCoordinator(node, { kind: 'backupRequest' }))
    world.time.after(FIRST_TURN_MS, turn);
}

const accountsOf = (ledgers: readonly AtomicLedger[]) => ACCOUNTS.flatMap((i) => ledgers[i] ?? []);

/** Restores every backup that is a cut, and checks the sum of its balances (invariant 22). */
export function checkBackups(
  { story: { world }, blame, narrate }: ClientsOptions,
  backups: ClusterBackups,
  ledgers: readonly AtomicLedger[],
): void {
  const accounts = accountsOf(ledgers);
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
