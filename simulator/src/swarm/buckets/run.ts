import { must } from '@circlet/shared/assert.ts';
import type { Blame } from '../../checks/key-ledger.ts';
import { ReplicaWatch } from '../../checks/replica-watch.ts';
import { StateTransfers } from '../../checks/state-transfers.ts';
import type { Violation } from '../../checks/violation.ts';
import { Story } from '../../scenarios/story.ts';
import { drawHopMs, drawSkew } from '../conditions.ts';
import { Faults } from '../faults.ts';
import type { BucketWorkload, Plan, Step } from '../plan.ts';
import { BucketClients } from './clients.ts';
import { Gateways } from './gateways.ts';

export interface BucketOutcome {
  readonly violations: readonly Violation[];
  readonly answered: Readonly<Record<string, number>>;
  readonly trace: string;
  /** The story of the run, one line per event. */
  readonly story: readonly { readonly atMs: number; readonly line: string }[];
}

/** Long enough for every request, retry and hint after the last fault. */
const SETTLE_MS_MAX = 180_000;
/** The time in which coordinators learn of all nodes and the current bucket properties. */
const CALM_MS = 8_000;

/**
 * Runs a plan a second time, in a new world and through the HTTP layer, to check what only that layer
 * implements: bucket properties, `lww` and default TTLs. No disk loses data here, so every acknowledged write
 * must survive.
 */
export async function runBuckets(original: Plan): Promise<BucketOutcome> {
  const workload = must(original.buckets, 'the plan has a bucket workload');
  const shape = {
    ...original.shape,
    wallSkewMs: Math.min(Math.max(original.shape.wallSkewMs, 200), workload.wallSkewMsMax),
  };
  const plan = {
    ...original,
    shape,
    steps: [...original.steps.filter(isRepeated), ...pausesOf(original, workload)],
  };
  const violations: Violation[] = [];
  const lines: BucketOutcome['story'][number][] = [];
  let story: Story | undefined;
  const nowMs = (): number => story?.world.nowMs ?? 0;
  const narrate = (line: string): void => void lines.push({ atMs: nowMs(), line });
  const blame: Blame = (invariant, what) => {
    narrate(`VIOLATION ${invariant}: ${what}`);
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
      skew: (_, random) => drawSkew(plan, random, nowMs()),
    });
    const gateways = new Gateways(story);
    const clients = new BucketClients({ plan, workload, world: story.world, gateways, blame, narrate });
    const faults = (): Faults => new Faults({ world: gateways.world, plan, watch, narrate });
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
  /** Creates the fault injector, which also turns on the plan's network faults. */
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
  let inFlight = 0;
  const begin = (work: Promise<void>): void => {
    inFlight++;
    void work.catch(blameError).finally(() => inFlight--);
  };
  const settle = async (): Promise<void> => {
    await gateways.run(SETTLE_MS_MAX, () => inFlight === 0);
    if (inFlight > 0) blame('liveness', 'HTTP clients are still waiting, long after all faults');
  };
  world.bus.hopMs = () => drawHopMs(plan, world.random.next);
  world.bus.archivesFrames = true;
  begin(clients.createBuckets());
  await settle();
  await gateways.run(CALM_MS);

  const faults = beginFaults();
  const startMs = world.nowMs;
  for (const step of plan.steps) {
    if (step.kind === 'fault') world.time.at(startMs + step.atMs, () => faults.act(step, startMs));
    else if (step.kind === 'client') begin(gateways.wait(step.atMs).then(() => clients.act(step)));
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

/**
 * Returns a watch that only tracks topologies and disks, which `Faults` needs. The first run has already
 * checked the replicas.
 */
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

/**
 * Returns each pause, followed by copies of the plan's first client steps, which then run right after delayed
 * heartbeats.
 */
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

/** Leaves out the faults that destroy data, and everything about atomic keys and watchers. */
function isRepeated(step: Step): boolean {
  if (step.kind !== 'fault') return step.kind === 'client';
  if (step.fault === 'change') return step.verb !== 'replace';
  return !['wipe', 'restore', 'rot', 'flipRow', 'flipLog', 'scramble', 'drop'].includes(step.fault);
}
