import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import { hasExpired } from '@circlet/shared/causality/expiry.ts';
import type { Sibling } from '@circlet/shared/causality/key-state.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { IN_FLIGHT_MS_MAX } from '@circlet/storage/core/replica/replica.ts';
import type { AtomicLedger } from '../checks/atomic/ledger.ts';
import type { KeyLedger } from '../checks/key-ledger.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { miscountOf } from '../checks/usage.ts';
import type { Invariant } from '../checks/violation.ts';
import { type Story, valueOf } from '../scenarios/story.ts';
import { isRecovering } from '../world/disk.ts';
import type { AtomicFinale } from './atomic/finale.ts';
import type { Clients } from './clients.ts';
import type { Faults } from './faults.ts';
import type { PlanKey } from './operation.ts';
import { elementsOf, unionOf } from './set-value.ts';
import type { TransactionRun } from './transactions/run.ts';
import type { Watchers } from './watch/watchers.ts';

export interface FinaleOptions {
  readonly story: Story;
  readonly watch: ReplicaWatch;
  readonly faults: Faults;
  readonly clients: Clients;
  readonly keys: readonly PlanKey[];
  readonly atomicKeys: readonly AtomicLedger[];
  readonly atomic: AtomicFinale;
  readonly transactions: TransactionRun | undefined;
  readonly watchers: Watchers;
  readonly repair: RepairOptions | undefined;
  /** Whether to spend the time to check that anti-entropy goes quiet once owners are equal. */
  readonly checksQuiescence: boolean;
  /** Corrupts one key's row after the clients are done: on one owner, or on all, so that no copy is left. */
  readonly lateCorruption: 'none' | 'one' | 'all';
  readonly blame: (invariant: Invariant, what: string) => void;
}

/** A key of either kind. Both are repaired alike. */
type AnyKey = Pick<PlanKey, 'name' | 'key'>;

/** How often conditions are polled. */
const POLL_MS = 50;
/** Reconnection and failure detection take only seconds. */
const SERVING_MS_MAX = 60_000;
/** Covers a timeout of one minute, three retries, and the steps queued behind them. */
const CALLS_MS_MAX = 900_000;
/** Covers large values at a few kilobytes per second. */
const REFILL_MS_MAX = 900_000;
const CLEANUP_MS_MAX = 10_000;
const DRAIN_MS_MAX = 180_000;
/** Read repair continues for up to a second after the response. */
const REPAIR_MS = 1_500;
/** The time after which a coordinator samples every owner again. */
const QUIET_MS = 150;
/** The time in which a pod with a full disk finds the free space. */
const FULL_MS = 10_000;
/** The time in which nodes prune all rows after a reap round. */
const PRUNE_MS = 10_000;
/** One read of all owners repairs them, but the first may fail or overlap a client's last write. */
const READS_MAX = 6;
/**
 * A reap round waits for a pass of the scrub, and for the node that starts it to have been up for a while.
 */
const REAP_MS_MAX = 400_000;
/** The pause between passes of the scrub. */
const SCRUB_MS = 60_000;
/** Covers a pass of the scrub that finds lost rows, and the count that follows. */
const COUNTS_MS_MAX = 180_000;
const SET_BYTES_MAX = 1_000_000;
const NOTHING = new Uint8Array(0);

/**
 * The last phase of a run. It checks that, once all faults have ended, every node serves, hints are
 * delivered, owners converge, and their data matches the ledger. Without anti-entropy, a read of each key at
 * r=all makes the owners converge.
 */
export class Finale {
  private readonly options: FinaleOptions;
  private readonly keys: readonly AnyKey[];

  constructor(options: FinaleOptions) {
    this.options = options;
    this.keys = [...options.keys, ...options.atomicKeys];
  }

  /**
   * Runs the checks. Returns the virtual time from the end of the faults until the cluster had settled and
   * all owners were equal.
   */
  play(): number {
    const { story, faults, atomic, transactions, watchers } = this.options;
    const { keys } = this;
    const { world } = story;
    const startMs = world.nowMs;
    faults.restartAll();
    this.settle();
    transactions?.awaitSettled();
    atomic.resolve();
    const [first] = keys;
    const { repair, lateCorruption } = this.options;
    if (repair !== undefined && lateCorruption !== 'none' && first !== undefined)
      faults.disks.corruptUnread(first.key, lateCorruption === 'all');
    const repairedMs = repair === undefined ? undefined : this.checkBackgroundRepair(repair);
    for (const key of keys) this.converge(key);
    let readMs = world.nowMs;
    world.run(REPAIR_MS);
    // A late repair from a client's read may have reached only some owners in the meantime.
    const unequal = keys.filter(({ key }) => !this.isEqual(key));
    if (unequal.length > 0) {
      for (const key of unequal) this.converge(key);
      readMs = world.nowMs;
      world.run(REPAIR_MS);
    }
    if (keys.some(({ key }) => this.authoritative(key).length < this.owners(key).length))
      this.repairByReading();
    transactions?.awaitSettled();
    for (const key of this.options.keys) this.checkWrites(key);
    for (const key of keys) this.checkOwners(key);
    watchers.checkCaughtUp();
    transactions?.finish();
    atomic.play();
    watchers.checkCaughtUp();
    const stray = this.strayRows();
    if (stray !== undefined) this.options.blame('I3', `${stray} holds rows that it does not own`);
    this.checkCounts();
    return (repairedMs ?? readMs) - startMs;
  }

  private checkCounts(): void {
    const { story, blame } = this.options;
    for (const node of this.members) {
      const miscount = () => miscountOf(story.world, node);
      if (!this.poll(() => miscount() === undefined, COUNTS_MS_MAX)) blame('usage', miscount() ?? '');
    }
  }

  /**
   * Waits until refills and moves are complete, every node serves, all clients are done, and all hints are
   * delivered.
   */
  private settle(): void {
    const { clients, atomic, blame } = this.options;
    this.awaitRefills();
    this.awaitMoves();
    this.awaitServing();
    if (!this.poll(() => clients.isIdle && atomic.isIdle, CALLS_MS_MAX))
      blame('liveness', 'clients are still waiting, long after all faults');
    this.awaitHints();
    // Check again, because the first check may have seen a stale view of a restarted node.
    this.awaitServing();
  }

  /**
   * Checks, without any read, that anti-entropy makes the owners equal and the scrub repairs corrupt rows.
   * Returns when the owners first became equal: the later waits take minutes and are not part of the
   * convergence time.
   */
  private checkBackgroundRepair(options: RepairOptions): number {
    const { everyMs, scrubRowsPerSecond, bytesPerSecond, reapEveryMs } = options;
    const { blame, story } = this.options;
    const { keys } = this;
    const areEqual = () => keys.every(({ key }) => this.isEqual(key));
    // At a few kilobytes per second, large rows are slow. They may be sent twice by each owner, and other
    // differences queue behind them.
    const { watch } = this.options;
    const rows = keys.flatMap(({ key }) =>
      this.owners(key).map((owner) => watch.copies.rowOf(owner, key)?.bytes.length ?? 0),
    );
    const bytesMs = (4_000 * rows.reduce((sum, bytes) => sum + bytes, 0)) / bytesPerSecond;
    // Two exchanges with each peer, plus slack for transfers in flight.
    const exchangesMs = 2 * story.world.storage.length * everyMs + 20_000;
    const roundsMs = exchangesMs + bytesMs;
    // After a reap round, owners drop the old ids of a busy row from each write, until the writes in flight have ended.
    // One that has restarted since, or whose row is suspect, keeps them, so the rows can differ in those ids for that long.
    const haveSameWrites = () => keys.every(({ key }) => this.hasSameWrites(key));
    const becomeEqual = () =>
      this.poll(areEqual, roundsMs) ||
      (reapEveryMs !== undefined && haveSameWrites() && this.poll(areEqual, IN_FLIGHT_MS_MAX));
    if (!becomeEqual())
      blame('I3', `owners still differ ${roundsMs} ms after all faults, despite anti-entropy`);
    const equalMs = story.world.nowMs;
    // A single replica has no peer to be repaired from.
    if (keys.some(({ key }) => this.owners(key).length === 1)) return equalMs;
    const isRepaired = () =>
      keys.every(({ key }) => this.authoritative(key).length === this.owners(key).length);
    const repairMs =
      bytesMs + SCRUB_MS + (keys.length / scrubRowsPerSecond) * 1000 + 3 * IN_FLIGHT_MS_MAX + FULL_MS;
    if (!this.poll(isRepaired, repairMs)) blame('I14', 'the scrub did not repair a corrupt row');
    if (!becomeEqual()) blame('I3', 'owners differ after the repair of a corrupt row, despite anti-entropy');
    if (reapEveryMs !== undefined) this.checkReaped(reapEveryMs);
    // Rows are pruned one by one after a round, and a Merkle tree that was not saved is rebuilt from them.
    const isReady = () => areEqual() && this.roots().every((roots) => !roots.includes(undefined));
    // A tree already has a write that is being committed, such as a watcher's read of an expired atomic key.
    if (this.poll(isReady, roundsMs) && this.roots().some((roots) => new Set(roots).size > 1))
      story.world.run(POLL_MS);
    if (this.poll(isReady, roundsMs)) this.compareRoots();
    else blame('I3', 'owners did not become equal with all Merkle trees built, despite anti-entropy');
    // This takes as long as a whole run, so only one seed in three does it.
    if (this.options.checksQuiescence) this.checkQuiescence(exchangesMs, bytesMs);
    return equalMs;
  }

  /**
   * Checks that equal rows give equal roots. Merkle trees must match their rows at all times, without being
   * repaired first.
   */
  private compareRoots(): void {
    this.roots().forEach((roots, vnode) => {
      if (new Set(roots).size > 1)
        this.options.blame('I3', `the Merkle roots of vnode ${vnode} differ, although its rows are equal`);
    });
  }

  /** Returns the Merkle roots of each vnode's owners. */
  private roots(): readonly (readonly (string | undefined)[])[] {
    const { story, watch } = this.options;
    const { newest } = watch.topologies;
    return Array.from({ length: newest?.vnodes ?? 0 }, (_, vnode) =>
      (newest?.owners(vnode) ?? []).map((owner) => story.world.rootOf(owner, vnode)),
    );
  }

  /**
   * Checks that deleted and expired keys are reaped by the second round from now. Skipped if the clocks are
   * too far apart for a round.
   */
  private checkReaped(everyMs: number): void {
    const { keys, watch, blame, story } = this.options;
    const clocks = this.members.map((pod) => story.world.wallMs(pod));
    // Leave a margin, because the clocks keep drifting.
    if (Math.max(...clocks) - Math.min(...clocks) > CLOCK_ERROR_MS / 2) return;
    const expiredMs = Math.min(...clocks) - CLOCK_ERROR_MS;
    const isDeleted = ({ key }: PlanKey) =>
      watch.copies
        .merged(key)
        ?.siblings.every((sibling) => sibling.deleted || hasExpired(sibling, expiredMs)) === true;
    if (!this.poll(() => !keys.some(isDeleted), 3 * everyMs + REAP_MS_MAX))
      blame('I8', `${keys.find(isDeleted)?.name} is deleted or expired, but was never reaped`);
  }

  /** Checks that equal owners stop exchanging differences once the exchanges in progress have finished. */
  private checkQuiescence(forMs: number, bytesMs: number): void {
    const { blame, story } = this.options;
    let frames = 0;
    // Transfers of large rows may still be running, although the receiver has the data by now.
    for (let windows = 0; windows < 5 + bytesMs / forMs; windows++) {
      const tap = story.world.tap({ where: isAboutDifferences }, 'watch');
      story.world.run(forMs);
      tap.stop();
      frames = tap.seen;
      if (frames === 0) return;
    }
    blame('I3', `equal owners keep exchanging differences: ${frames} frames in ${forMs} ms`);
  }

  /** Runs until the condition holds, for at most `forMs`. Returns whether it did. */
  private poll(holds: () => boolean, forMs: number): boolean {
    const { world } = this.options.story;
    const endMs = world.nowMs + forMs;
    while (!holds()) {
      if (world.nowMs >= endMs) return false;
      world.run(POLL_MS);
    }
    return true;
  }

  /** Waits until every member that lost data has been refilled or has recovered. */
  private awaitRefills(): void {
    const { story, faults, watch, blame } = this.options;
    const outdated = () => this.members.find((pod) => watch.outdated.isOutdated(pod));
    if (!this.poll(() => outdated() === undefined, SERVING_MS_MAX))
      blame('I8', `${outdated()} keeps using a disk from before a reap round`);
    const waiting = () =>
      [...faults.disks.wiped].find(
        (pod) => this.members.includes(pod) && story.world.memberState(pod) !== 'active',
      );
    if (!this.poll(() => waiting() === undefined, REFILL_MS_MAX))
      blame('liveness', `${waiting()} is not refilled, long after all faults`);
    const { rollbacks } = faults.disks;
    // A peer may have a mark that it had not saved at the rollback, so any rollback may still be noticed.
    this.poll(() => rollbacks.unnoticed.length === 0, SERVING_MS_MAX);
    if (rollbacks.overdue !== undefined)
      blame('I14', `${rollbacks.overdue} has not noticed that its disk is an older copy`);
    const lacking = () => this.members.find((pod) => isRecovering(story.world.store(pod)));
    if (!this.poll(() => lacking() === undefined, IN_FLIGHT_MS_MAX + REFILL_MS_MAX))
      blame('liveness', `${lacking()} is not authoritative again, long after it lost commits`);
  }

  /** Waits until every move has ended, every member has the newest topology, and only owners have rows. */
  private awaitMoves(): void {
    const { watch, blame } = this.options;
    if (!this.poll(() => !watch.topologies.isMoving, REFILL_MS_MAX))
      blame('liveness', `a move is still in progress, long after all faults`);
    if (!this.poll(() => this.strayRows() === undefined, CLEANUP_MS_MAX))
      blame('I3', `${this.strayRows()} still holds rows that it does not own`);
  }

  private get members(): readonly string[] {
    return this.options.watch.topologies.newest?.topology.members.map(({ name }) => name) ?? [];
  }

  private awaitServing(): void {
    const { story, blame } = this.options;
    const { world } = story;
    const expected = this.members.length;
    const lacking = () => world.coordinators.find((via) => world.usable(via).length < expected);
    if (this.poll(() => lacking() === undefined, SERVING_MS_MAX)) return;
    const via = lacking() ?? '';
    blame(
      'liveness',
      `${via} can use ${world.usable(via).length} of ${expected} storage nodes, long after all faults`,
    );
  }

  private awaitHints(): void {
    const { watch, blame } = this.options;
    const isDrained = () => watch.hints.held === 0;
    if (!this.poll(isDrained, DRAIN_MS_MAX)) blame('I7', `${watch.hints.held} hints were never delivered`);
  }

  /** Reads the key until its owners are equal. A remaining difference is reported by the final check. */
  private converge(key: AnyKey): void {
    for (let reads = 0; reads < READS_MAX; reads++) {
      this.readAll(key);
      if (this.poll(() => this.isEqual(key.key), REPAIR_MS)) return;
    }
  }

  /** Reads the key from all authoritative owners, with retries. Even a failed read triggers read repair. */
  private readAll({ key }: AnyKey): void {
    const { story } = this.options;
    for (let tries = 0; tries < 3; tries++) {
      const r = Math.max(1, this.authoritative(key).length);
      const { kind } = story.response(story.get('p', { key, r, sloppy: false }));
      if (kind === 'read') return;
      story.world.run(2_000);
    }
  }

  /** Compares digests, because this is polled often and rows can have megabytes. */
  private isEqual(key: PlanKey['key']): boolean {
    return new Set(this.rows(key).map((row) => row?.digest)).size <= 1;
  }

  private hasSameWrites(key: PlanKey['key']): boolean {
    const writes = this.rows(key).map((row) => [
      row?.state.history,
      row?.state.siblings.map(({ writeId }) => writeId),
    ]);
    return new Set(writes.map((each) => JSON.stringify(each))).size <= 1;
  }

  private areSameBytes(key: PlanKey['key']): boolean {
    const [first = NOTHING, ...others] = this.rows(key).map((row) => row?.bytes ?? NOTHING);
    return others.every((bytes) => equalBytes(bytes, first));
  }

  private rows(key: PlanKey['key']) {
    return this.authoritative(key).map((owner) => this.options.watch.copies.rowOf(owner, key));
  }

  /**
   * Repairs corrupt rows by reading. The repair delay starts when the replacement row is written, and a disk
   * that was full until the end rejects writes for a while.
   */
  private repairByReading(): void {
    const { story } = this.options;
    const { keys } = this;
    story.world.run(FULL_MS);
    // Only a quiet coordinator also queries the owners that a read does not need, such as a suspect one.
    const readQuietly = (key: AnyKey) => {
      story.world.run(QUIET_MS);
      this.readAll(key);
    };
    for (const key of keys) readQuietly(key);
    story.untilRepairable();
    // One read repairs a corrupt row, and the next spreads what only that row had.
    for (const key of [...keys, ...keys]) readQuietly(key);
    story.world.run(REPAIR_MS);
  }

  private owners(key: PlanKey['key']): readonly string[] {
    return this.options.watch.copies.ownersOf(key);
  }

  /** Returns the owners whose row is authoritative. */
  private authoritative(key: PlanKey['key']): readonly string[] {
    const { watch, story } = this.options;
    const isSuspect = (owner: string) => watch.corruptRows.isSuspectSince(owner, key, story.world.nowMs);
    return this.owners(key).filter((owner) => !isSuspect(owner));
  }

  private checkWrites({ key, name, ledger }: PlanKey): void {
    const { watch, blame } = this.options;
    const slots = watch.copies.slots(key);
    for (const record of ledger.writes) {
      if (record.outcome !== 'ok') continue;
      const copies = slots.filter((slot) => slot.has(record.index)).length;
      if (copies < record.copies)
        blame('I1', `${name}: ${record.name} has ${copies} of ${record.copies} copies`);
    }
    const merged = watch.copies.merged(key);
    const siblings = merged?.siblings ?? [];
    ledger.checkFinalState(idsOf(siblings), merged?.history);
    this.checkSet(
      ledger,
      siblings.flatMap((s) => (s.deleted ? [] : [valueOf(s, SET_BYTES_MAX)])),
    );
  }

  private checkOwners({ key, name }: AnyKey): void {
    const { blame } = this.options;
    const authoritative = this.authoritative(key);
    if (authoritative.length < this.owners(key).length)
      blame('I14', `${name}: a corrupt row did not become authoritative again`);
    if (authoritative.length === 0) return;
    // After a reap round, nodes prune their rows one by one. A watch may also be deleting a value that has just expired.
    const waitMs = this.options.repair?.reapEveryMs === undefined ? POLL_MS : PRUNE_MS;
    if (!this.poll(() => this.areSameBytes(key), waitMs)) blame('I3', `${name}: its owners differ`);
    this.checkLastRead({ key, name, authoritative: authoritative.length });
  }

  /** Checks that a final read returns what the disks hold. */
  private checkLastRead(target: {
    readonly key: PlanKey['key'];
    readonly name: string;
    readonly authoritative: number;
  }): void {
    const { story, blame, watch } = this.options;
    const via = story.world.coordinators.at(-1) ?? 'p';
    const response = story.response(
      story.get(via, { key: target.key, r: target.authoritative, sloppy: false }),
    );
    // Evaluated after the read, because a row is pruned when it is accessed.
    const storedIds = () => idsOf(watch.copies.merged(target.key)?.siblings ?? []);
    if (response.kind !== 'read')
      blame('liveness', `${target.name}: the last read failed: ${JSON.stringify(response)}`);
    else if (idsOf(response.read.state.siblings).join('') !== storedIds().join(''))
      blame('I3', `${target.name}: the last read returned different siblings from those on the disks`);
  }

  /** Checks that a grow-only set has every element whose addition was acknowledged. */
  private checkSet(ledger: KeyLedger, values: readonly string[]): void {
    const acknowledged = ledger.writes.filter(({ outcome }) => outcome === 'ok');
    if (!this.isSet(ledger)) return;
    const elements = new Set(unionOf(values.map(elementsOf)));
    const missing = acknowledged.find(({ name }) => !elements.has(Number(name.slice(1))));
    if (missing !== undefined) this.options.blame('I1', `element ${missing.name} of a set is missing`);
  }

  private isSet({ writes }: KeyLedger): boolean {
    return writes.length > 0 && writes.every((write) => write.isElement);
  }

  /** Returns a member that holds a row which it does not own. */
  private strayRows(): string | undefined {
    const { story, watch } = this.options;
    const strays = this.keys.map(({ key }) => ({ at: locate(key), owners: watch.copies.ownersOf(key) }));
    return this.members.find((node) => {
      const store = story.world.store(node);
      return strays.some(
        ({ at, owners }) => !owners.includes(node) && store.get('rows', at).kind !== 'absent',
      );
    });
  }
}

const idsOf = (siblings: readonly Sibling[]) => siblings.map(({ writeId }) => writeId);

/**
 * Returns whether a message belongs to an anti-entropy exchange of differences. Requests with an id repair a
 * corrupt row instead.
 */
function isAboutDifferences(message: Message): boolean {
  if (message.kind === 'rowsRequest') return message.id === 0;
  if (message.kind === 'rowsResponse') return message.requestId === 0;
  return message.kind === 'treeNodes' || message.kind === 'treeRows';
}
