import { isActorOf } from '@circlet/shared/causality/dot.ts';
import { hash } from 'node:crypto';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { Ticks } from '../checks/atomic/history.ts';
import { AtomicLedger } from '../checks/atomic/ledger.ts';
import { Voters } from '../checks/atomic/voters.ts';
import { unboundedUseOf } from '../checks/bounded-events.ts';
import { BusWatch, REPLIES } from '../checks/bus-watch.ts';
import { ChangeReports } from '../checks/change-reports.ts';
import { KeyLedger } from '../checks/key-ledger.ts';
import { QueuedRequests, QUEUED_KINDS } from '../checks/queued-requests.ts';
import { ReplicaWatch } from '../checks/replica-watch.ts';
import { TRANSFER_KINDS, StateTransfers } from '../checks/state-transfers.ts';
import type { Invariant, Violation } from '../checks/violation.ts';
import { SqliteDisk } from '../world/disks/sqlite-disk.ts';
import type { Disk } from '../world/disk.ts';
import { keyNamed, Story } from '../scenarios/story.ts';
import { type Frame, type Match, matches } from '../world/tap.ts';
import type { World } from '../world/world.ts';
import { AtomicClients } from './atomic/clients.ts';
import { AtomicFinale } from './atomic/finale.ts';
import { type HttpWorkload, runInThread } from './buckets/in-thread.ts';
import { Clients } from './clients.ts';
import { drawHopMs, drawSkew } from './conditions.ts';
import type { DiskFaults } from './disk-faults.ts';
import { Faults } from './faults.ts';
import { Finale, type FinaleOptions } from './finale.ts';
import { LargeStores } from './large-stores.ts';
import { slowDownLink } from './slow-part.ts';
import type { ClientsOptions, PlanKey } from './operation.ts';
import type { Outcome } from './outcome.ts';
import type { Plan } from './plan.ts';
import { narrateCopies } from './narrate-copies.ts';
import { ClusterBackups } from '../world/cluster-backups.ts';
import { atomicKeysOf } from './transactions/keys.ts';
import { TransactionRun } from './transactions/run.ts';
import { Watchers } from './watch/watchers.ts';

export interface RunOptions {
  /** Receives the story of the run: one line per event, in time order. */
  readonly story?: (line: string) => void;
  /** Whether the plan was shrunk from another one, in which case it may be vacuous. */
  readonly isPart?: boolean;
  /** Called as soon as a check fails. The workloads over HTTP report their violations only in the outcome. */
  readonly onViolation?: (violation: Violation) => void;
  /** For tests: runs the world beside the plan's steps, to inject a fault at a moment that a plan cannot name. */
  readonly script?: (run: ClientsOptions) => void;
}

/** The most violations kept per run. Those after the first say little. */
const VIOLATIONS_MAX = 50;
/** The longest time that a frame is in flight, unless the bus is frozen. */
const IN_FLIGHT_MS = 2_000;
/** A run in which hardly anything succeeds proves nothing. */
const SUCCEEDED_SHARE_MIN = 0.02;
/** Out of this many writes, at least one must succeed. */
const WRITES_MIN = 20;

/**
 * Runs a plan in a new world and returns its outcome. A product bug never makes it throw: an internal error
 * is reported as a violation.
 */
export function runPlan(plan: Plan, options: RunOptions = {}): Outcome {
  const disks: SqliteDisk[] = [];
  try {
    const workloads = (['buckets', 'variables', 'locks', 'absences'] as const).filter(
      (name) => plan[name] !== undefined,
    );
    const first = new Run(plan, options, disks).outcome();
    return workloads.reduce((outcome, name) => withWorkload(outcome, name, plan, options), first);
  } finally {
    for (const disk of disks) disk.remove();
  }
}

/**
 * Runs a workload over HTTP and appends it in time to the earlier runs, so that the story and the violations stay
 * in order.
 */
function withWorkload(outcome: Outcome, workload: HttpWorkload, plan: Plan, { story }: RunOptions): Outcome {
  const { violations, answered, trace, story: lines } = runInThread(workload, plan);
  story?.(lineOf(outcome.virtualMs, `a new cluster runs the workload of ${workload}`));
  for (const { atMs, line } of lines) story?.(lineOf(outcome.virtualMs + atMs, line));
  const later = violations
    .slice(0, VIOLATIONS_MAX)
    .map((each) => ({ ...each, atMs: outcome.virtualMs + each.atMs }));
  return {
    ...outcome,
    trace: hash('sha256', outcome.trace + trace).slice(0, outcome.trace.length),
    violations: [...outcome.violations, ...later],
    answered: { ...outcome.answered, ...answered },
  };
}

function lineOf(atMs: number, line: string): string {
  return `${(atMs / 1000).toFixed(3).padStart(10)} s  ${line}`;
}

class Run {
  private readonly plan: Plan;
  private readonly violations: Violation[] = [];
  private readonly keys: readonly PlanKey[];
  private readonly story: Story | undefined;
  private readonly clients: Clients | undefined;
  private readonly atomicClients: AtomicClients | undefined;
  /** The counter of each actor's last early dot. */
  private readonly earlyDots = new Map<string, number>();
  private readonly atomicKeys: readonly AtomicLedger[];
  private readonly transactions: TransactionRun | undefined;
  private readonly watchers: Watchers | undefined;
  private readonly faults: Faults | undefined;
  private convergedMs = 0;
  /** Whether every key had a suspect row at some time. */
  private wereAllKeysSuspect = false;
  private readonly isPart: boolean;
  private readonly storyOutput: ((line: string) => void) | undefined;
  private readonly onViolation: RunOptions['onViolation'];
  private readonly nowMs: () => number;

  constructor(plan: Plan, options: RunOptions, disks: SqliteDisk[]) {
    this.plan = plan;
    this.storyOutput = options.story;
    this.onViolation = options.onViolation;
    this.isPart = options.isPart === true;
    let story: Story | undefined;
    this.nowMs = () => story?.world.nowMs ?? 0;
    const keyAt = new Map<number, FullKey>();
    const ledgers = new Map<string, KeyLedger>();
    const bus = new BusWatch((invariant, what) => this.blame(invariant, what));
    const transfers = new StateTransfers(keyAt);
    const ticks = new Ticks();
    this.atomicKeys = atomicKeysOf(plan.shape).map(
      ({ name, key }) => new AtomicLedger(name, key, (invariant, what) => this.blame(invariant, what), ticks),
    );
    const watch = new ReplicaWatch({
      atomicKeys: this.atomicKeys,
      receiptMs: plan.shape.receiptMs,
      ledgerOf: (key) => ledgers.get(latin1(key)),
      keys: () => [...keyAt.values()],
      keyAt: (prefix) => keyAt.get(prefix),
      blame: (invariant, what) => this.blame(invariant, what),
      nowMs: this.nowMs,
      isOwnActor: (pod, actor) => isActorOf(actor, pod, story?.world.bootOf(pod) ?? ''),
      leadsUntilMs: (pod, writeId) => bus.leadsUntilMs(pod, writeId),
      // The checks see a change only when it is durable, up to one sync after the node made it.
      monoMs: (pod) => (story?.world.monoMs(pod) ?? 0) - (plan.shape.syncMs ?? 0),
      bootOf: (pod) => `${pod}/${story?.world.deathsOf(pod)}`,
      transfers,
      coordinators: () => story?.world.coordinators ?? [],
      onDiskAbandoned: (pod) => this.faults?.onDiskAbandoned(pod),
    });
    const { shape } = plan;
    const backups = new ClusterBackups();
    const large = new LargeStores(shape);
    try {
      story = new Story({
        ...shape,
        ...large.options,
        ...(shape.hasTransactions && { backups: backups.open }),
        seed: plan.seed,
        disks: (id) => {
          const disk = new SqliteDisk(id, { mergesNames: shape.mergesNames === true });
          disks.push(disk);
          return disk satisfies Disk;
        },
        skew: (_, random) => drawSkew(plan, random, this.nowMs()),
        watch,
        costs: {
          handled: (pod, event, use) => {
            const what = unboundedUseOf(event, use);
            if (what !== undefined) this.blame('bounded', `on ${pod}, ${what}`);
          },
        },
      });
      if (shape.hasFullLeaf === true) large.fillLeafOf(story.world, keyNamed('key-0'));
    } catch (error) {
      this.blame('sound', error instanceof Error ? error.message : String(error));
      this.keys = [];
      return;
    }
    this.story = story;
    const { world } = story;
    world.bus.hopMs = () => drawHopMs(plan, world.random.next);
    slowDownLink(world, shape.slowPart);
    world.bus.archivesFrames = true;
    const observe = (match: Match, onMessage: OnMessage) => world.tap(watching(match, onMessage), 'watch');
    observe(
      {
        from: world.coordinators,
        kind: [
          'lead',
          'merge',
          'read',
          'propose',
          'proposeTtl',
          'proposeStep',
          'vote',
          'proposeAll',
          'voteAll',
        ],
      },
      (message, frame) => bus.fromCoordinator(message, frame),
    );
    observe({ to: world.coordinators, kind: REPLIES }, (message, frame) => bus.toCoordinator(message, frame));
    if (this.atomicKeys.length > 0) {
      const voters = new Voters(watch, (invariant, what) => this.blame(invariant, what));
      observe(
        { kind: ['propose', 'proposeTtl', 'proposeStep', 'vote', 'proposeAll', 'voteAll'] },
        (message, frame) => voters.fromCoordinator(message, frame, world.nowMs),
      );
      observe(
        { kind: ['proposeReply', 'stepReply', 'proposeAllReply', 'earlyState', 'voteReply'] },
        (message, frame) => voters.toCoordinator(message, frame),
      );
      observe({ kind: 'voteAll' }, (message) => {
        if (message.kind === 'voteAll') this.atomicClients?.calls.count(`joint commit ${message.verdict}`);
      });
      observe({ kind: 'earlyState' }, () => this.atomicClients?.calls.count('early state'));
    }
    if (shape.watchers !== undefined) {
      const reports = new ChangeReports(
        watch.copies,
        (pod) => world.bootOf(pod),
        (invariant, what) => this.blame(invariant, what),
      );
      observe({ kind: ['changes', 'changed'] }, (message, frame) => reports.onMessage(message, frame));
    }
    const queued = new QueuedRequests();
    const requests: Match = { from: world.coordinators, kind: QUEUED_KINDS };
    const onRequest: OnMessage = (message, frame) => {
      if ('id' in message)
        queued.onRequest(message.id, message.kind === 'read' ? 'read' : 'write', frame, world.nowMs);
    };
    observe(requests, onRequest);
    world.bus.onStuck = (frame) => void matches(watching(requests, onRequest), frame);
    this.listen(world, watch, transfers, queued);
    this.keys = Array.from({ length: shape.keys }, (_, i) => {
      const name = `key-${i}`;
      const key = keyNamed(name);
      const ledger = new KeyLedger(
        name,
        (invariant, what) => this.blame(invariant, what),
        () => watch.copies.topologies.lastReapEpoch,
        this.earlyDots,
      );
      keyAt.set(locate(key).prefix, key);
      ledgers.set(latin1(key), ledger);
      return { name, key, ledger };
    });
    for (const { key } of this.atomicKeys) keyAt.set(locate(key).prefix, key);
    const narrate = (line: string) => this.narrate(line);
    if (this.storyOutput !== undefined) narrateCopies(world, this.keys, narrate);
    this.faults = new Faults({
      world,
      plan,
      watch,
      narrate,
    });
    const { faults } = this;
    const clientsOptions: ClientsOptions = {
      plan,
      story,
      keys: this.keys,
      watch,
      transfers,
      queued,
      faults,
      blame: (invariant, what) => this.blame(invariant, what),
      narrate,
    };
    this.clients = new Clients(clientsOptions);
    this.atomicClients = new AtomicClients(clientsOptions, this.atomicKeys);
    if (shape.hasTransactions)
      this.transactions = new TransactionRun(clientsOptions, this.atomicClients, ticks, backups);
    this.watchers = new Watchers(clientsOptions, this.atomicKeys);
    this.play(
      clientsOptions,
      this.clients,
      new AtomicFinale(clientsOptions, this.atomicClients),
      this.watchers,
      () => options.script?.(clientsOptions),
    );
    if (this.transactions !== undefined) this.transactions.checkHistory();
    else for (const ledger of this.atomicKeys) ledger.check();
  }

  /**
   * Feeds the nodes' hint passes, readiness reports and state transfers to the checks. Frames between nodes are decoded
   * only during a move, refill or repair.
   */
  private listen(world: World, watch: ReplicaWatch, transfers: StateTransfers, queued: QueuedRequests): void {
    const lagMs = IN_FLIGHT_MS + frozenMs(this.plan);
    const onMessage = (message: Message, { from, to, header }: Frame) => {
      if (message.kind === 'hintPull') watch.hints.onPull(to, from, header.epoch, message);
      if (message.kind === 'hintPage') watch.hints.onPage(from, to, header.epoch, message);
      if (message.kind === 'moved' && message.isDone)
        watch.hints.checkReadyReport(from, header.epoch, world.nowMs - lagMs);
      return false;
    };
    const isIdle = () => watch.topologies.newest?.isMoving !== true;
    world.tap({ from: world.storage, to: world.storage, isIdle, where: onMessage }, 'watch');
    const { onDelivery } = world.bus;
    const nodes = new Set(world.storage);
    world.bus.onDelivery = (frame) => {
      const isBetweenNodes = nodes.has(frame.from) && nodes.has(frame.to);
      if ((!isBetweenNodes || watch.isAnyoneFilling) && frame.carries(TRANSFER_KINDS))
        transfers.onDelivery(frame, world.nowMs);
      if (!isBetweenNodes) queued.onDelivery(frame, world.nowMs);
      if (frame.carries(['earlyDot']))
        for (const message of frame.messages)
          for (const { actor, counter } of message.kind === 'earlyDot' ? message.dots : [])
            this.earlyDots.set(actor, Math.max(counter, this.earlyDots.get(actor) ?? 0));
      onDelivery(frame);
    };
  }

  outcome(): Outcome {
    const { plan, story, clients, atomicClients, faults } = this;
    const fired = Object.values(faults?.fired ?? {}).reduce((sum, n) => sum + n, 0);
    const operations = (clients?.tally.operations ?? 0) + (atomicClients?.operations ?? 0);
    const succeeded = (clients?.tally.succeeded ?? 0) + (atomicClients?.succeeded ?? 0);
    if (!this.isPart) {
      // Strict reads of a key with a corrupt row fail for more than a minute.
      const share = this.wereAllKeysSuspect ? 0 : SUCCEEDED_SHARE_MIN;
      const busy = clients?.tally.busy ?? { operations: 0, succeeded: 0, writes: 0, written: 0 };
      if (busy.succeeded < Math.max(1, busy.operations * share))
        this.blame('vacuous', `${busy.succeeded} of ${busy.operations} operations under faults succeeded`);
      if (busy.writes >= WRITES_MIN && busy.written === 0)
        this.blame('vacuous', `none of ${busy.writes} writes under faults succeeded`);
      if (fired === 0) this.blame('vacuous', 'no fault took effect');
    }
    return {
      seed: plan.seed,
      trace: story?.world.trace.digest ?? '',
      violations: this.violations.toSorted((a, b) => a.atMs - b.atMs),
      operations,
      succeeded,
      answered: { ...clients?.tally.answered, ...atomicClients?.calls.answered, ...this.watchers?.seen },
      faults: faults?.fired ?? {},
      virtualMs: this.nowMs(),
      convergedMs: this.convergedMs,
      excusedByUnknown: this.keys.reduce((sum, { ledger }) => sum + ledger.excusedByUnknown, 0),
      ...(this.atomicKeys.length > 0 && { atomicKeys: countByExcuse(this.atomicKeys) }),
    };
  }

  private play(
    { story, watch, faults }: ClientsOptions,
    clients: Clients,
    atomic: AtomicFinale,
    watchers: Watchers,
    script: () => void,
  ): void {
    const { world } = story;
    const startMs = world.nowMs;
    faults.disks.prepare(this.plan, startMs);
    this.playFrom(0, startMs, world, clients, faults);
    try {
      world.time.at(startMs + this.plan.busyMs, () => this.narrate('all faults are over'));
      script();
      world.run(Math.max(this.plan.busyMs, this.plan.steps.at(-1)?.atMs ?? 0) + 1);
      // Evaluated before the finale, whose corruption cannot affect the clients' success rate.
      this.wereAllKeysSuspect = this.keys.every(({ key }) => watch.corruptRows.wasEverSuspect(key));
      const finale = new Finale({
        story,
        watch,
        faults,
        clients,
        keys: this.keys,
        atomicKeys: this.atomicKeys,
        atomic,
        transactions: this.transactions,
        watchers,
        repair: this.plan.shape.repair,
        checksQuiescence: this.plan.seed % 3 === 0,
        lateCorruption: lateCorruptionOf(this.plan.seed),
        blame: (invariant, what) => this.blame(invariant, what),
      });
      this.convergedMs = finale.play();
      const hadOneReplica = this.plan.shape.replicas === 1 || watch.resizes.hadOneReplica;
      // A removal can be chosen although the operator is never told so.
      const hadRemoval =
        faults.fired.remove !== undefined ||
        watch.ringsSince(0).some((ring) => ring.topology.members.some(({ name }) => ring.isRemoved(name)));
      for (const { pod, notice, atMs } of world.alarms) {
        if (notice.event === 'majority_lost' && hadRemoval) continue;
        if (isExpected(pod, notice.event, faults.disks, hadOneReplica)) continue;
        this.add({ invariant: 'sound', atMs, what: `alarm at ${pod}: ${JSON.stringify(notice)}` });
      }
    } catch (error) {
      this.blame('sound', error instanceof Error ? `${error.name}: ${error.message}` : String(error));
    }
  }

  /** Schedules one step at a time, because a queue of thousands would slow down every other timer. */
  private playFrom(first: number, startMs: number, world: World, clients: Clients, faults: Faults): void {
    const step = this.plan.steps[first];
    if (step === undefined) return;
    world.time.at(startMs + step.atMs, () => {
      this.playFrom(first + 1, startMs, world, clients, faults);
      if (step.kind === 'client') clients.act(step);
      else if (step.kind === 'atomic') this.atomicClients?.act(step);
      else if (step.kind === 'transaction') this.transactions?.clients.act(step);
      else if (step.kind === 'watch') this.watchers?.act(step);
      else faults.act(step, startMs);
    });
  }

  private blame(invariant: Invariant, what: string): void {
    this.add({ invariant, atMs: this.nowMs(), what });
  }

  private add(violation: Violation): void {
    this.narrate(`VIOLATION ${violation.invariant}: ${violation.what}`);
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(violation);
    this.onViolation?.(violation);
  }

  private narrate(line: string): void {
    this.storyOutput?.(lineOf(this.nowMs(), line));
  }
}

function countByExcuse(ledgers: readonly AtomicLedger[]): Record<string, number> {
  const groups = Map.groupBy(ledgers, ({ excused }) =>
    excused ? `excused: ${excused.why}` : 'checked to the end',
  );
  return Object.fromEntries(Array.from(groups, ([name, { length }]) => [name, length]));
}

/** Returns the total time for which the bus is frozen, which bounds the extra delay of a frame. */
function frozenMs({ steps }: Plan): number {
  return steps.reduce(
    (ms, step) => ms + (step.kind === 'fault' && step.fault === 'busFreeze' ? step.forMs : 0),
    0,
  );
}

/** Repairing a corrupt row takes minutes, so only one seed in ten tests it in the finale. */
function lateCorruptionOf(seed: number): FinaleOptions['lateCorruption'] {
  if (seed % 10 !== 0) return 'none';
  return seed % 20 === 0 ? 'all' : 'one';
}

/** Returns whether an injected fault explains the alarm. */
function isExpected(pod: string, alarm: string, disks: DiskFaults, hadOneReplica: boolean): boolean {
  const { hasCorruptRow, hasCorruptHint, hasTruncatedWal, wiped, rollbacks } = disks;
  if (alarm === 'disk_rolled_back') return rollbacks.pods.has(pod);
  if (alarm === 'log_cut_short') return hasTruncatedWal;
  if (alarm === 'row_suspect') return hasCorruptRow || hasCorruptHint;
  if (alarm === 'hint_lost') return hasCorruptHint;
  if (alarm === 'row_lost') return hasCorruptRow;
  if (alarm === 'disk_not_in_topology') return wiped.size > 0;
  // Disks are lost one at a time and refilled in between, so only a single replica can lose all copies.
  if (alarm === 'all_copies_lost') return wiped.size > 0 && hadOneReplica;
  // A WAL, however, can be truncated at any time, and a disk rolled back.
  if (alarm === 'majority_lost')
    return hasTruncatedWal || rollbacks.pods.size > 0 || (wiped.size > 0 && hadOneReplica);
  return alarm === 'clock_jump';
}

type OnMessage = (message: Message, frame: Frame) => void;

/** Returns a match that selects no frame, and reports each message that `match` would select. */
function watching(match: Match, onMessage: OnMessage): Match {
  return { ...match, where: (message, frame) => (onMessage(message, frame), false) };
}
