import { unreachable } from '@circlet/shared/assert.ts';
import type { Weather } from '../world/virtual-bus.ts';
import type { World } from '../world/world.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { DiskFaults, type DiskStep } from './disk-faults.ts';
import type { FaultName, FaultStep, Plan } from './plan.ts';

/**
 * Makes the faults of a plan happen and ends them. Several may hold the same pod down or the same link cut: it comes back
 * when the last of them is over.
 */
export class Faults {
  /** Faults that took effect, by kind. */
  readonly fired: Partial<Record<FaultName, number>> = {};
  readonly disks: DiskFaults;
  private readonly world: World;
  private readonly plan: Plan;
  private readonly tell: (line: string) => void;
  private readonly watch: ReplicaWatch;
  private readonly holds = new Map<string, number>();
  private readonly storms: Weather[] = [];
  private readonly full = new Set<string>();
  /** Pods that get little CPU, and how much later each turn of theirs comes: in the next life too. */
  private readonly slowed = new Map<string, number>();
  private readonly disturbedMs = new Map<string, number>();
  /** Faults under way, and when the last one began or ended: a pod that has been dead for long is none. */
  private restless = 0;
  private lastRestlessMs: number;

  constructor(options: {
    readonly world: World;
    readonly plan: Plan;
    readonly watch: ReplicaWatch;
    readonly tell: (line: string) => void;
  }) {
    this.world = options.world;
    this.plan = options.plan;
    this.disks = new DiskFaults(options.world, options.watch, options.tell);
    this.tell = options.tell;
    this.watch = options.watch;
    this.world.bus.weather = this.plan.network;
    const { loss, duplicate, delay } = this.plan.network;
    this.lastRestlessMs = loss + duplicate + delay > 0 ? Number.POSITIVE_INFINITY : this.world.nowMs;
  }

  /** The step's time has come: it begins, and its end is put on the clock. */
  act(step: FaultStep, startMs: number): void {
    if (!this.isPossible(step)) return;
    const endMs = Math.min(step.atMs + step.forMs, this.plan.busyMs);
    this.tell(`${describeFault(step)}, for ${((endMs - step.atMs) / 1000).toFixed(1)} s`);
    const end = this.begin(step);
    const isDeath = step.fault === 'crash' || step.fault === 'stop';
    this.stir(isDeath ? 0 : 1);
    this.world.time.at(startMs + endMs, () => {
      end();
      this.stir(isDeath ? 0 : -1, step.fault === 'slow' ? step.turnMs : 0);
    });
  }

  /** Whether the pod was down, hung, slow or cut off by us at any time since. */
  isDisturbedSince(pod: string, sinceMs: number): boolean {
    const isNow = [pod, `freeze ${pod}`, `slow ${pod}`, `plug ${pod}`].some((what) => this.isHeld(what));
    return isNow || (this.disturbedMs.get(pod) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  /**
   * Whether nothing but dead pods has been wrong since: then whoever is left must do what is asked of it. A fault that is
   * over goes on for a while in what pods believe of each other.
   */
  isCalmSince(sinceMs: number): boolean {
    return this.restless === 0 && this.lastRestlessMs < sinceMs - CALM_MS;
  }

  /** Everything is over: the network is fair, and pods that died of what was done to them start again. */
  restartAll(): void {
    this.world.bus.weather = { loss: 0, duplicate: 0, delay: 0, delayMs: 0 };
    for (const pod of [...this.world.storage, ...this.world.coordinators]) this.ensureUp(pod);
  }

  private stir(by: number, afterMs = 0): void {
    this.restless += by;
    this.lastRestlessMs = Math.max(this.lastRestlessMs, this.world.nowMs + afterMs);
  }

  private isPossible(step: FaultStep): boolean {
    const { disks, world } = this;
    if (step.fault === 'wipe') return disks.canLoseOne;
    if (step.fault === 'restore') return disks.canRestore(step);
    if (step.fault === 'change' && step.verb === 'leave') return disks.canLeave(step.names.length);
    // A dead one may be the last to have what the disk had that is being refilled.
    if (step.fault === 'change' && step.verb === 'replace') return disks.areWhole;
    if (step.fault === 'drain') return disks.canLeave(1) && world.isRunning(step.pod);
    if (step.fault === 'slow' || step.fault === 'freeze' || step.fault === 'clockStep')
      return world.isRunning(step.pod);
    return step.fault !== 'clog' || step.from !== step.to;
  }

  /** Begins a fault; what ends it. */
  private begin(step: FaultStep): () => void {
    const { world } = this;
    switch (step.fault) {
      case 'crash':
        return this.down(step, step.pod, () => world.crash(step.pod));
      case 'stop':
        return this.down(step, step.pod, () => world.stop(step.pod));
      case 'crashInTurn':
        world.crashOn(step.pod, { kind: step.on }, step.point);
        return this.mayDie(step, step.pod, () => !world.disarmCrash(step.pod));
      case 'writeError':
        return this.mayDie(step, step.pod, world.failCommit(step.pod, step.kept ? 'kept' : 'lost'));
      case 'freeze':
        return this.freeze(step, step.pod);
      case 'slow':
        return this.slow(step, step.pod, step.turnMs);
      case 'partition':
        return this.partition(step);
      case 'clog':
        world.bus.clog(step.from, step.to);
        if (this.isMissed(step.from, step.to)) this.count(step);
        return this.once(`clog ${step.from}>${step.to}`, () => world.bus.unclog(step.from, step.to));
      case 'unplug':
        return this.unplug(step, step.pod);
      case 'busFreeze':
        world.bus.freeze();
        this.count(step);
        return this.once('busFreeze', () => world.bus.thaw());
      case 'busDeath':
        return this.busDeath(step);
      case 'storm':
        return this.storm(step);
      case 'replay':
        if (world.bus.replay(step.frames) > 0) this.count(step);
        return nothing;
      case 'diskFull':
        return this.fill(step, step.pod);
      case 'wipe':
      case 'restore':
      case 'flipRow':
      case 'flipLog':
        return this.changeDisk(step);
      case 'rot':
        if (this.disks.rot(step)) this.count(step);
        return nothing;
      case 'change':
        this.change(step);
        return nothing;
      case 'drain':
        return this.drain(step, step.pod);
      case 'clockStep':
        world.stepClock(step.pod, step.ms);
        this.count(step);
        return nothing;
      default:
        return unreachable(step);
    }
  }

  private down(step: FaultStep, pod: string, end: () => void): () => void {
    if (this.world.isRunning(pod)) {
      end();
      this.count(step);
    }
    this.disturb(pod);
    return this.once(pod, () => this.ensureUp(pod));
  }

  /** It will die, or not, at a moment of its own choice; `disarm` says whether that has come. */
  private mayDie(step: FaultStep, pod: string, disarm: () => boolean): () => void {
    const deaths = this.world.deathsOf(pod);
    this.disturb(pod);
    return () => {
      const hasCome = disarm();
      this.disturb(pod);
      if (hasCome && this.world.deathsOf(pod) > deaths) this.count(step);
      this.ensureUp(pod);
    };
  }

  private ensureUp(pod: string): void {
    if (this.isHeld(pod) || this.world.isRunning(pod)) return;
    this.world.start(pod);
    this.disturb(pod);
    if (this.full.has(pod)) this.world.fill(pod, true);
    this.world.slow(pod, this.slowed.get(pod) ?? 0);
  }

  private freeze(step: FaultStep, pod: string): () => void {
    this.world.freeze(pod);
    this.count(step);
    this.disturb(pod);
    return this.once(`freeze ${pod}`, () => {
      this.world.thaw(pod);
      this.disturb(pod);
    });
  }

  private slow(step: FaultStep, pod: string, turnMs: number): () => void {
    this.slowed.set(pod, turnMs);
    this.world.slow(pod, turnMs);
    this.disturb(pod);
    this.count(step);
    return this.once(`slow ${pod}`, () => {
      this.slowed.delete(pod);
      this.world.slow(pod, 0);
      // A turn that was put off before comes as late as it was to.
      this.disturb(pod, turnMs);
    });
  }

  private partition(step: FaultStep & { readonly fault: 'partition' }): () => void {
    const links = step.left.flatMap((a) =>
      step.right
        .filter((b) => b !== a)
        .flatMap(
          (b) =>
            (step.oneWay
              ? [[a, b]]
              : [
                  [a, b],
                  [b, a],
                ]) as [string, string][],
        ),
    );
    if (links.some(([from, to]) => this.isMissed(from, to))) this.count(step);
    const ends = links.map(([from, to]) => {
      this.world.partitionOneWay(from, to);
      return this.once(`cut ${from}>${to}`, () => this.world.bus.healOneWay(from, to));
    });
    return () => {
      for (const end of ends) end();
    };
  }

  private drain(step: FaultStep, pod: string): () => void {
    const { world } = this;
    world.drain(pod);
    this.count(step);
    return this.once(`drain ${pod}`, () => {
      if (!world.isRunning(pod)) this.ensureUp(pod);
      else if (world.node(pod).draining !== undefined) world.restart(pod);
      this.disturb(pod);
    });
  }

  private unplug(step: FaultStep, pod: string): () => void {
    if (this.world.bus.isPlugged(pod)) this.count(step);
    this.world.bus.unplug(pod);
    this.disturb(pod);
    return this.once(`plug ${pod}`, () => {
      this.disturb(pod);
      if (this.world.isRunning(pod)) this.world.bus.plug(pod);
    });
  }

  private busDeath(step: FaultStep): () => void {
    this.world.bus.killServer();
    this.count(step);
    return this.once('busDeath', () => this.world.bus.restartServer((pod) => !this.isHeld(`plug ${pod}`)));
  }

  private storm(step: FaultStep & { readonly fault: 'storm' }): () => void {
    const { loss, duplicate, delay } = step;
    const storm = { loss, duplicate, delay, delayMs: Math.max(50, this.plan.network.delayMs) };
    this.storms.push(storm);
    this.count(step);
    this.weather();
    return () => {
      this.storms.splice(this.storms.indexOf(storm), 1);
      this.weather();
    };
  }

  private weather(): void {
    const all = [this.plan.network, ...this.storms];
    const worst = (of: keyof Weather) => Math.max(...all.map((each) => each[of]));
    this.world.bus.weather = {
      loss: worst('loss'),
      duplicate: worst('duplicate'),
      delay: worst('delay'),
      delayMs: worst('delayMs'),
    };
  }

  private fill(step: FaultStep, pod: string): () => void {
    this.full.add(pod);
    this.world.fill(pod, true);
    this.count(step);
    return this.once(`full ${pod}`, () => {
      this.full.delete(pod);
      this.world.fill(pod, false);
    });
  }

  private changeDisk(step: DiskStep): () => void {
    const { world } = this;
    const { pod } = step;
    this.disturb(pod);
    const back = this.once(pod, () => this.ensureUp(pod));
    const wasRunning = world.isRunning(pod);
    if (wasRunning && step.fault === 'flipLog') world.crash(pod);
    else if (wasRunning) world.stop(pod);
    if (this.disks.change(step)) this.count(step);
    else if (wasRunning) this.count({ ...step, fault: 'stop' });
    return back;
  }

  /** Its process has ended of that, and whoever looks after pods starts the next one. */
  gaveUpDisk(pod: string): void {
    this.tell(`${pod} gives up a disk from before a reap round`);
    this.disks.isWiped(pod);
    this.disturb(pod, RESTART_MS);
    this.world.time.after(RESTART_MS, () => this.ensureUp(pod));
  }

  /** As an operator does who plans a change, looks at it, has it chosen, and asks again until it is. */
  private change(step: FaultStep & { readonly fault: 'change' }): void {
    const { world } = this;
    const { pod, verb, names, weight } = step;
    const ask = { verb, names, weight };
    const commit = (digest: string, tries: number) => {
      world.operator.sendChange(pod, { ...ask, commits: digest }, ({ status }) => {
        if (status === 'chosen') this.count(step);
        if (status === 'proposed' && tries > 0) world.time.after(500, () => commit(digest, tries - 1));
      });
    };
    world.operator.sendChange(pod, { ...ask, commits: undefined }, ({ status, digest }) => {
      if (status === 'planned') world.time.after(50, () => commit(digest, 10));
    });
  }

  // ---- several faults at once ----

  /** Holds `what` until the returned function is called; `release` when nobody holds it any more. */
  private once(what: string, release: () => void): () => void {
    this.holds.set(what, (this.holds.get(what) ?? 0) + 1);
    return () => {
      const left = (this.holds.get(what) ?? 1) - 1;
      if (left > 0) this.holds.set(what, left);
      else this.holds.delete(what);
      if (left === 0) release();
    };
  }

  private isHeld(what: string): boolean {
    return this.holds.has(what);
  }

  private disturb(pod: string, forMs = 0): void {
    this.disturbedMs.set(pod, Math.max(this.disturbedMs.get(pod) ?? 0, this.world.nowMs + forMs));
  }

  /** What happens to a pod that nobody needs is no fault. */
  private count(step: FaultStep): void {
    const { fault } = step;
    if (fault !== 'change' && 'pod' in step && this.isSpare(step.pod)) return;
    this.fired[fault] = (this.fired[fault] ?? 0) + 1;
  }

  /** Whether anybody needs the link. */
  private isMissed(from: string, to: string): boolean {
    return !this.isSpare(from) && !this.isSpare(to);
  }

  private isSpare(pod: string): boolean {
    const { newest } = this.watch.topologies;
    return this.world.storage.includes(pod) && newest !== undefined && newest.member(pod) === undefined;
  }
}

/** Echoes and connections have settled by then. */
const CALM_MS = 6_000;
const RESTART_MS = 1_000;
const nothing = () => undefined;

export function describeFault(step: FaultStep): string {
  const { kind: _, atMs: __, forMs: ___, fault, ...rest } = step;
  const details = Object.entries(rest).map(([name, value]) => `${name} ${String(value)}`);
  return `FAULT ${fault} ${details.join(', ')}`;
}
