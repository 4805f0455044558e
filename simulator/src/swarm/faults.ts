import { unreachable } from '@circlet/shared/assert.ts';
import type { Weather } from '../world/virtual-bus.ts';
import type { World } from '../world/world.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { scramble } from './atomic/scramble.ts';
import { DiskFaults, type DiskStep } from './disk-faults.ts';
import type { FaultName, FaultStep, Plan } from './plan.ts';
import { drop } from './watch/drops.ts';

/**
 * Starts and ends the faults of a plan. When several faults hold the same pod down or the same link
 * partitioned, it recovers when the last of them ends.
 */
export class Faults {
  /** Faults that took effect, by kind. */
  readonly fired: Partial<Record<FaultName | 'remove', number>> = {};
  readonly disks: DiskFaults;
  private readonly world: World;
  private readonly plan: Plan;
  private readonly narrate: (line: string) => void;
  private readonly watch: ReplicaWatch;
  private readonly holds = new Map<string, number>();
  private readonly storms: Weather[] = [];
  private readonly full = new Set<string>();
  /** The extra delay of each slowed pod, which also applies after a restart. */
  private readonly slowed = new Map<string, number>();
  private readonly disturbedMs = new Map<string, number>();
  private readonly thawedMs = new Map<string, number>();
  /**
   * The number of active faults, not counting pods that are simply down, and when the last fault began or
   * ended.
   */
  private activeFaults = 0;
  private lastActivityMs: number;

  constructor(options: {
    readonly world: World;
    readonly plan: Plan;
    readonly watch: ReplicaWatch;
    readonly narrate: (line: string) => void;
  }) {
    this.world = options.world;
    this.plan = options.plan;
    this.disks = new DiskFaults(options.world, options.watch, options.narrate);
    this.narrate = options.narrate;
    this.watch = options.watch;
    this.world.bus.weather = this.plan.network;
    const { loss, duplicate, delay } = this.plan.network;
    this.lastActivityMs = loss + duplicate + delay > 0 ? Number.POSITIVE_INFINITY : this.world.nowMs;
  }

  /** Starts a fault that is due, and schedules its end. */
  act(step: FaultStep, startMs: number): void {
    if (!this.isPossible(step)) return;
    const endMs = Math.min(step.atMs + step.forMs, this.plan.busyMs);
    this.narrate(`${describeFault(step)}, for ${((endMs - step.atMs) / 1000).toFixed(1)} s`);
    const end = this.begin(step);
    // Requests must succeed during a change of the topology, so it does not end the calm.
    if (step.fault === 'change' || step.fault === 'resize') {
      this.world.time.at(startMs + endMs, end);
      return;
    }
    const isCalm = step.fault === 'crash' || step.fault === 'stop' || step.fault === 'wipe';
    this.recordActivity(isCalm ? 0 : 1);
    this.world.time.at(startMs + endMs, () => {
      end();
      this.recordActivity(isCalm ? 0 : -1, step.fault === 'slow' ? step.turnMs : 0);
    });
  }

  /** Returns whether a fault has killed, frozen, slowed or unplugged the pod at any time since `sinceMs`. */
  isDisturbedSince(pod: string, sinceMs: number): boolean {
    const isNow = [pod, `freeze ${pod}`, `slow ${pod}`, `plug ${pod}`].some((resource) =>
      this.isHeld(resource),
    );
    return isNow || (this.disturbedMs.get(pod) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  hasThawedSince(pod: string, sinceMs: number): boolean {
    return (this.thawedMs.get(pod) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  /**
   * Returns whether the only faults since `sinceMs` were pods that stayed down, so that the others must serve
   * requests. A fault that has ended still counts for a while, until the failure detectors have caught up.
   */
  isCalmSince(sinceMs: number): boolean {
    return this.activeFaults === 0 && this.lastActivityMs < sinceMs - CALM_MS;
  }

  /** Ends the network faults and restarts every pod that faults have killed. */
  restartAll(): void {
    this.world.bus.weather = { loss: 0, duplicate: 0, delay: 0, delayMs: 0 };
    for (const pod of [...this.world.storage, ...this.world.coordinators]) this.ensureUp(pod);
  }

  private recordActivity(delta: number, afterMs = 0): void {
    this.activeFaults += delta;
    this.lastActivityMs = Math.max(this.lastActivityMs, this.world.nowMs + afterMs);
  }

  private isPossible(step: FaultStep): boolean {
    const { disks, world } = this;
    if (step.fault === 'wipe') return disks.canLoseOne;
    if (step.fault === 'restore') return disks.canRestore(step);
    if (step.fault === 'change' && step.verb === 'leave') return disks.canLeave(step.names.length);
    // A dead member may hold the last copy of what a refilling disk had.
    if (step.fault === 'change' && step.verb === 'replace') return disks.areComplete;
    if (step.fault === 'change' && step.verb === 'remove')
      return disks.areComplete && disks.canLeave(step.names.length);
    if (step.fault === 'drain') return disks.canLeave(1) && world.isRunning(step.pod);
    if (step.fault === 'slow' || step.fault === 'freeze' || step.fault === 'clockStep')
      return world.isRunning(step.pod);
    return step.fault !== 'clog' || step.from !== step.to;
  }

  /** Starts a fault and returns the function that ends it. */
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
        if (this.isLinkUsed(step.from, step.to)) this.count(step);
        return this.hold(`clog ${step.from}>${step.to}`, () => world.bus.unclog(step.from, step.to));
      case 'unplug':
        return this.unplug(step, step.pod);
      case 'busFreeze':
        world.bus.freeze();
        this.count(step);
        return this.hold('busFreeze', () => world.bus.thaw());
      case 'busDeath':
        return this.busDeath(step);
      case 'storm':
        return this.storm(step);
      case 'scramble':
        return scramble(world, step, () => this.count(step));
      case 'drop':
        return drop(world, step, () => this.count(step));
      case 'replay':
        if (world.bus.replay(step.frames) > 0) this.count(step);
        return nothing;
      case 'diskFull':
        return step.room === undefined
          ? this.fill(step, step.pod)
          : this.leaveRoom(step, step.pod, step.room);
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
      case 'resize':
        return this.resize(step);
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
    return this.hold(pod, () => this.ensureUp(pod));
  }

  /** Tracks a fault that kills the pod only if its trigger occurs. `disarm` returns whether it did. */
  private mayDie(step: FaultStep, pod: string, disarm: () => boolean): () => void {
    const deaths = this.world.deathsOf(pod);
    this.disturb(pod);
    return () => {
      const wasTriggered = disarm();
      this.disturb(pod);
      if (wasTriggered && this.world.deathsOf(pod) > deaths) this.count(step);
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
    return this.hold(`freeze ${pod}`, () => {
      this.world.thaw(pod);
      this.thawedMs.set(pod, this.world.nowMs);
      this.disturb(pod);
    });
  }

  private slow(step: FaultStep, pod: string, turnMs: number): () => void {
    this.slowed.set(pod, turnMs);
    this.world.slow(pod, turnMs);
    this.disturb(pod);
    this.count(step);
    return this.hold(`slow ${pod}`, () => {
      this.slowed.delete(pod);
      this.world.slow(pod, 0);
      // Work that was already delayed still runs late.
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
    if (links.some(([from, to]) => this.isLinkUsed(from, to))) this.count(step);
    const ends = links.map(([from, to]) => {
      this.world.partitionOneWay(from, to);
      return this.hold(`cut ${from}>${to}`, () => this.world.bus.healOneWay(from, to));
    });
    return () => {
      for (const end of ends) end();
    };
  }

  private drain(step: FaultStep, pod: string): () => void {
    const { world } = this;
    world.drain(pod);
    this.count(step);
    return this.hold(`drain ${pod}`, () => {
      if (!world.isRunning(pod)) this.ensureUp(pod);
      else if (world.node(pod).draining !== undefined) world.restart(pod);
      this.disturb(pod);
    });
  }

  private unplug(step: FaultStep, pod: string): () => void {
    if (this.world.bus.isPlugged(pod)) this.count(step);
    this.world.bus.unplug(pod);
    this.disturb(pod);
    return this.hold(`plug ${pod}`, () => {
      this.disturb(pod);
      if (this.world.isRunning(pod)) this.world.bus.plug(pod);
    });
  }

  private busDeath(step: FaultStep): () => void {
    this.world.bus.killServer();
    this.count(step);
    return this.hold('busDeath', () => this.world.bus.restartServer((pod) => !this.isHeld(`plug ${pod}`)));
  }

  private storm(step: FaultStep & { readonly fault: 'storm' }): () => void {
    const { loss, duplicate, delay } = step;
    const storm = { loss, duplicate, delay, delayMs: Math.max(50, this.plan.network.delayMs) };
    this.storms.push(storm);
    this.count(step);
    this.updateWeather();
    return () => {
      this.storms.splice(this.storms.indexOf(storm), 1);
      this.updateWeather();
    };
  }

  private updateWeather(): void {
    const all = [this.plan.network, ...this.storms];
    const worst = (field: keyof Weather) => Math.max(...all.map((each) => each[field]));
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
    return this.hold(`full ${pod}`, () => {
      this.full.delete(pod);
      this.world.fill(pod, false);
    });
  }

  private leaveRoom(step: FaultStep, pod: string, room: 'copies' | 'deletes'): () => void {
    this.world.leaveRoomFor(pod, room);
    this.count(step);
    return this.hold(`reserve ${pod}`, () => this.world.leaveRoomFor(pod, 'values'));
  }

  private changeDisk(step: DiskStep): () => void {
    const { world } = this;
    const { pod } = step;
    this.disturb(pod);
    const restart = this.hold(pod, () => this.ensureUp(pod));
    const wasRunning = world.isRunning(pod);
    if (wasRunning && step.fault === 'flipLog') world.crash(pod);
    else if (wasRunning) world.stop(pod);
    if (this.disks.change(step)) this.count(step);
    else if (wasRunning) this.count({ ...step, fault: 'stop' });
    return restart;
  }

  /** Restarts a pod that exited to abandon its disk, as its supervisor would. */
  onDiskAbandoned(pod: string): void {
    this.narrate(`${pod} abandons a disk from before a reap round`);
    this.disks.onWiped(pod);
    this.disturb(pod, RESTART_MS);
    this.world.time.after(RESTART_MS, () => this.ensureUp(pod));
  }

  /** Acts like an operator: plans a change, commits it, and retries until it is chosen. */
  private change(step: FaultStep & { readonly fault: 'change' }): void {
    const { world } = this;
    const { pod, verb, names, weight } = step;
    const request = { verb, names, weight };
    const commit = (digest: string, tries: number) => {
      const dead = verb === 'remove' ? names : names.slice(0, Number(verb === 'replace'));
      for (const name of dead) this.disks.givenUp.add(name);
      world.operator.sendChange(pod, { ...request, commits: digest }, ({ status }) => {
        if (status === 'chosen') this.count(step);
        if (status === 'proposed' && tries > 0) world.time.after(500, () => commit(digest, tries - 1));
      });
    };
    world.operator.sendChange(pod, { ...request, commits: undefined }, ({ status, digest }) => {
      if (status === 'planned') world.time.after(50, () => commit(digest, 10));
    });
  }

  private resize(step: FaultStep & { readonly fault: 'resize' }): () => void {
    const { world } = this;
    const { pod, replicas } = step;
    const waves = this.watch.resizes.begun;
    let isOver = false;
    const attempt = () => {
      if (isOver || this.watch.resizes.begun > waves) return;
      world.operator.sendChange(pod, { replicas, commits: undefined }, ({ status, digest }) => {
        if (status === 'planned') world.operator.sendChange(pod, { replicas, commits: digest }, nothing);
      });
      world.time.after(RESIZE_RETRY_MS, attempt);
    };
    attempt();
    return () => {
      isOver = true;
      if (this.watch.resizes.begun > waves) this.count(step);
    };
  }

  // ---- overlapping faults ----

  /**
   * Takes a reference on `resource` and returns the function that drops it. Dropping the last one calls
   * `release`.
   */
  private hold(resource: string, release: () => void): () => void {
    this.holds.set(resource, (this.holds.get(resource) ?? 0) + 1);
    return () => {
      const left = (this.holds.get(resource) ?? 1) - 1;
      if (left > 0) this.holds.set(resource, left);
      else this.holds.delete(resource);
      if (left === 0) release();
    };
  }

  private isHeld(resource: string): boolean {
    return this.holds.has(resource);
  }

  private disturb(pod: string, forMs = 0): void {
    this.disturbedMs.set(pod, Math.max(this.disturbedMs.get(pod) ?? 0, this.world.nowMs + forMs));
  }

  /** Counts a fault as having taken effect, unless it hit a spare. */
  private count(step: FaultStep): void {
    const { fault } = step;
    if (fault !== 'change' && fault !== 'resize' && 'pod' in step && this.isSpare(step.pod)) return;
    const name = fault === 'change' && step.verb === 'remove' ? 'remove' : fault;
    this.fired[name] = (this.fired[name] ?? 0) + 1;
  }

  /** Returns whether the cluster uses the link. */
  private isLinkUsed(from: string, to: string): boolean {
    return !this.isSpare(from) && !this.isSpare(to);
  }

  private isSpare(pod: string): boolean {
    const { newest } = this.watch.topologies;
    return this.world.storage.includes(pod) && newest !== undefined && newest.member(pod) === undefined;
  }
}

/** The time after which heartbeats and connections have recovered from a fault. */
const CALM_MS = 6_000;
const RESTART_MS = 1_000;
const RESIZE_RETRY_MS = 2_000;
const nothing = () => undefined;

export function describeFault(step: FaultStep): string {
  const { kind: _, atMs: __, forMs: ___, fault, ...rest } = step;
  const details = Object.entries(rest).map(([name, value]) => `${name} ${String(value)}`);
  return `FAULT ${fault} ${details.join(', ')}`;
}
