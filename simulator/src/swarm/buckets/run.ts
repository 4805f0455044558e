import { must } from '@circlet/shared/assert.ts';
import type { Blame } from '../../checks/key-ledger.ts';
import { ReplicaWatch } from '../../checks/replica-watch.ts';
import { StateTransfers } from '../../checks/state-transfers.ts';
import type { Violation } from '../../checks/violation.ts';
import { Story } from '../../scenarios/story.ts';
import { hopIn, skewIn } from '../conditions.ts';
import { Faults } from '../faults.ts';
import type { BucketWorkload, Plan, Step } from '../plan.ts';
import { BucketClients } from './clients.ts';
import { Gateways } from './gateways.ts';

export interface BucketOutcome {
  readonly violations: readonly Violation[];
  readonly answered: Readonly<Record<string, number>>;
  readonly trace: string;
  /** What happened, a line each. */
  readonly story: readonly { readonly atMs: number; readonly line: string }[];
}

/** Long enough for every request, retry and hint when all faults are over. */
const SETTLE_MS_MAX = 180_000;
/** Coordinators know all pods and the present bucket properties by then. */
const CALM_MS = 8_000;

/**
 * Plays a plan a second time, in a world of its own and through the HTTP layer: bucket properties, `lww` and TTLs, which
 * the machines below that layer know nothing of. No disk loses data here, so an acknowledged write needs no excuse.
 */
export async function runBuckets(whole: Plan): Promise<BucketOutcome> {
  const workload = must(whole.buckets, 'the plan has a bucket workload');
  const shape = {
    ...whole.shape,
    wallSkewMs: Math.min(Math.max(whole.shape.wallSkewMs, 200), workload.wallSkewMsMax),
  };
  const plan = { ...whole, shape, steps: [...whole.steps.filter(keepsData), ...pausesOf(whole, workload)] };
  const violations: Violation[] = [];
  const lines: BucketOutcome['story'][number][] = [];
  let story: Story | undefined;
  const nowMs = (): number => story?.world.nowMs ?? 0;
  const tell = (line: string): void => void lines.push({ atMs: nowMs(), line });
  const blame: Blame = (invariant, what) => {
    tell(`VIOLATION ${invariant}: ${what}`);
    violations.push({ invariant, atMs: nowMs(), what });
  };
  const blameError = (error: unknown): void =>
    blame('sound', error instanceof Error ? `${error.name}: ${error.message}` : String(error));
  try {
    const watch = topologyWatch(nowMs);
    story = new Story({
      ...shape,
      seed: plan.seed,
      watch,
      skew: (_, random) => skewIn(plan, random, nowMs()),
    });
    const gateways = new Gateways(story);
    const clients = new BucketClients({ plan, workload, world: story.world, gateways, blame, tell });
    const faults = (): Faults => new Faults({ world: gateways.world, plan, watch, tell });
    await play({ plan, gateways, clients, faults, blame, blameError });
    return { violations, answered: clients.answered, trace: story.world.trace.digest, story: lines };
  } catch (error) {
    blameError(error);
    return { violations, answered: {}, trace: '', story: lines };
  }
}

interface Stage {
  readonly plan: Plan;
  readonly gateways: Gateways;
  readonly clients: BucketClients;
  /** From this call on, the network is as bad as the plan says. */
  readonly faults: () => Faults;
  readonly blame: Blame;
  readonly blameError: (error: unknown) => void;
}

async function play({
  plan,
  gateways,
  clients,
  faults: beginFaults,
  blame,
  blameError,
}: Stage): Promise<void> {
  const { world } = gateways;
  let underWay = 0;
  const begin = (work: Promise<void>): void => {
    underWay++;
    void work.catch(blameError).finally(() => underWay--);
  };
  const settle = async (): Promise<void> => {
    await gateways.run(SETTLE_MS_MAX, () => underWay === 0);
    if (underWay > 0) blame('liveness', 'HTTP clients are still waiting, long after all faults');
  };
  world.bus.hopMs = () => hopIn(plan, world.random.next);
  world.bus.archivesFrames = true;
  begin(clients.createBuckets());
  await settle();
  await gateways.run(CALM_MS);

  const faults = beginFaults();
  const startMs = world.nowMs;
  for (const step of plan.steps) {
    if (step.kind === 'fault') world.time.at(startMs + step.atMs, () => faults.act(step, startMs));
    else begin(gateways.wait(step.atMs).then(() => clients.act(step)));
  }
  begin(gateways.wait(plan.busyMs / 3).then(() => clients.switchBucket()));
  await gateways.run(plan.busyMs + 1);
  faults.restartAll();
  await settle();

  await gateways.run(CALM_MS);
  begin(clients.readAll());
  await settle();
}

const nothing = (): undefined => undefined;

/** Faults ask a watch about topologies and disks. It has no keys and blames nothing: the first run checks the replicas. */
function topologyWatch(nowMs: () => number): ReplicaWatch {
  return new ReplicaWatch({
    ledgerOf: nothing,
    keys: () => [],
    keyAt: nothing,
    blame: nothing,
    nowMs,
    bootOf: (pod) => pod,
    leadsUntilMs: nothing,
    monoMs: nowMs,
    transfers: new StateTransfers(new Map()),
    coordinators: () => [],
    onDiskAbandoned: nothing,
  });
}

/** Each pause, and behind it copies of the plan's first client steps: the echoes that they meet are late. */
function pausesOf({ steps }: Plan, { pauses }: BucketWorkload): readonly Step[] {
  const after = steps.filter((step) => step.kind === 'client').slice(0, STEPS_AFTER_PAUSE);
  return pauses.flatMap(({ atMs, forMs }, pause) => [
    { kind: 'fault' as const, fault: 'busFreeze' as const, atMs, forMs },
    ...after.map((step, i) => ({
      ...step,
      id: 1_000_000 * (pause + 1) + i,
      atMs: atMs + forMs + 30 * (i + 1),
    })),
  ]);
}

const STEPS_AFTER_PAUSE = 8;

function keepsData(step: Step): boolean {
  if (step.kind === 'client') return true;
  if (step.fault === 'change') return step.verb !== 'replace';
  return !['wipe', 'restore', 'rot', 'flipRow', 'flipLog'].includes(step.fault);
}
