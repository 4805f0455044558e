import { must } from '@circlet/shared/assert.ts';
import type { Blame } from '../../checks/key-ledger.ts';
import { ReplicaWatch } from '../../checks/replica-watch.ts';
import { StateTransfers } from '../../checks/state-transfers.ts';
import type { Violation } from '../../checks/violation.ts';
import { Story } from '../../scenarios/story.ts';
import { drawHopMs, drawSkew } from '../conditions.ts';
import { Faults } from '../faults.ts';
import type { Plan } from '../plan.ts';
import { Gateways } from './gateways.ts';

export interface HttpOutcome {
  readonly violations: readonly Violation[];
  /** The number of responses by status or problem code. */
  readonly answered: Readonly<Record<string, number>>;
  readonly trace: string;
  /** The story of the run, one line per event. */
  readonly story: readonly { readonly atMs: number; readonly line: string }[];
}

/** Long enough for every request, retry and hint after the last fault. */
const SETTLE_MS_MAX = 180_000;

/** A new world with the HTTP layer in front of its coordinators, in which a workload runs under a plan's faults. */
export class HttpRun {
  private readonly plan: Plan;
  private readonly watch = topologyWatch(() => this.nowMs);
  private readonly violations: Violation[] = [];
  private readonly answered: Record<string, number> = {};
  private readonly lines: HttpOutcome['story'][number][] = [];
  private started: Gateways | undefined;
  private inFlight = 0;

  private constructor(plan: Plan) {
    this.plan = plan;
  }

  /** Runs the workload. An exception is reported as a violation. */
  static async of(plan: Plan, workload: (run: HttpRun) => Promise<void>): Promise<HttpOutcome> {
    const run = new HttpRun(plan);
    try {
      run.start();
      await workload(run);
    } catch (error) {
      run.blameError(error);
    }
    const { violations, answered, lines, started } = run;
    return { violations, answered, trace: started?.world.trace.digest ?? '', story: lines };
  }

  get gateways(): Gateways {
    return must(this.started, 'the world has started');
  }

  readonly narrate = (line: string): void => void this.lines.push({ atMs: this.nowMs, line });

  readonly blame: Blame = (invariant, what) => {
    this.narrate(`VIOLATION ${invariant}: ${what}`);
    this.violations.push({ invariant, atMs: this.nowMs, what });
  };

  readonly count = (result: string): void => {
    this.answered[result] = (this.answered[result] ?? 0) + 1;
  };

  /** Adds a client's work to what {@link settle} waits for. */
  begin(work: Promise<unknown>): void {
    this.inFlight++;
    void work.catch((error: unknown) => this.blameError(error)).finally(() => this.inFlight--);
  }

  async settle(): Promise<void> {
    await this.gateways.run(SETTLE_MS_MAX, () => this.inFlight === 0);
    if (this.inFlight > 0) this.blame('liveness', 'HTTP clients are still waiting, long after all faults');
  }

  /** Injects the plan's faults, and returns when they are over and the clients are done. */
  async playFaults(): Promise<void> {
    const { plan, watch, narrate, gateways } = this;
    const { world } = gateways;
    const faults = new Faults({ world, plan, watch, narrate });
    const startMs = world.nowMs;
    for (const step of plan.steps)
      if (step.kind === 'fault') world.time.at(startMs + step.atMs, () => faults.act(step, startMs));
    await gateways.run(plan.busyMs + 1);
    faults.restartAll();
    await this.settle();
  }

  /** Sets a bucket's properties, through one coordinator after another until that succeeds. */
  async setProperties(bucket: string, properties: object, first: number): Promise<void> {
    const { gateways } = this;
    const { coordinators } = gateways.world;
    const init = { method: 'PUT', body: JSON.stringify(properties) };
    for (let attempt = first; ; attempt++) {
      const via = must(coordinators[attempt % coordinators.length], 'there is a coordinator');
      const { response } = await gateways.request(via, '', `/v1/buckets/${bucket}`, init, 12_000);
      this.narrate(`the operator sets ${bucket} to ${init.body}: ${response?.status ?? 'no response'}`);
      if (response?.status === 200) return;
      await gateways.wait(500);
    }
  }

  private start(): void {
    const { plan, watch } = this;
    const story = new Story({
      ...plan.shape,
      seed: plan.seed,
      watch,
      skew: (_, random) => drawSkew(plan, random, this.nowMs),
    });
    const { bus, random } = story.world;
    bus.hopMs = () => drawHopMs(plan, random.next);
    bus.archivesFrames = true;
    this.started = new Gateways(story);
  }

  private get nowMs(): number {
    return this.started?.world.nowMs ?? 0;
  }

  private blameError(error: unknown): void {
    this.blame('sound', error instanceof Error ? `${error.name}: ${error.message}` : String(error));
  }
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
    isOwnActor: () => false,
    leadsUntilMs: nothing,
    monoMs: nowMs,
    transfers: new StateTransfers(new Map()),
    coordinators: () => [],
    onDiskAbandoned: nothing,
  });
}
