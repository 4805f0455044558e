import { isEmptyState } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { RESTORED_DISK, type Ring } from '@circlet/shared/ring/topology.ts';
import { originOf } from '@circlet/storage/core/backup/restored-store.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import { isRecovering } from '../world/disk.ts';
import type { WorldWatch } from '../world/world-options.ts';
import { Excuses } from './atomic/excuses.ts';
import { AtomicRows } from './atomic/rows.ts';
import { Provenance } from './provenance.ts';
import { Copies, type StoredEntry, decodeEntry, isCovered, type TableMirror } from './copies.ts';
import { CorruptRows } from './corrupt-rows.ts';
import { Epochs } from './epochs.ts';
import { NewOwners } from './new-owners.ts';
import { Hints } from './hints.ts';
import { Histories } from './histories.ts';
import { Losses } from './losses.ts';
import { OutdatedDisks } from './outdated-disks.ts';
import { Placement } from './placement.ts';
import { ReapRounds } from './reap-rounds.ts';
import { Refills } from './refills.ts';
import { Resizes } from './resizes.ts';
import { isReplicaOf, type Topologies } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * The white-box checker. It observes every durable change on every disk, mirrors the entries in `copies`, and
 * passes each event to the checks that it concerns. It also checks that whatever a killed process had
 * committed is there at the next boot.
 */
export class ReplicaWatch implements WorldWatch {
  readonly copies: Copies;
  readonly topologies: Topologies;
  readonly losses: Losses;
  readonly corruptRows: CorruptRows;
  readonly refills: Refills;
  readonly resizes: Resizes;
  readonly hints: Hints;
  readonly outdated: OutdatedDisks;
  readonly placement: Placement;
  readonly atomic: AtomicRows;
  /** When a pod last recorded a topology. */
  lastTopologyMs = Number.NEGATIVE_INFINITY;
  /** For each topology, when a node last replaced it with another. */
  private readonly replacedMs = new Map<Ring, number>();
  private readonly options: WatchOptions;
  /** The epoch of the backup from which each pod's disk was restored. */
  private readonly backupEpochs = new Map<string, number | undefined>();
  /** The store that each pod opened last. */
  private readonly stores = new Map<string, Store>();
  private readonly excuses: Excuses;
  private readonly provenance: Provenance;
  private readonly epochs: Epochs;
  private readonly newOwners: NewOwners;
  private readonly histories: Histories;
  private readonly reapRounds: ReapRounds;

  constructor(options: WatchOptions) {
    this.options = options;
    this.copies = new Copies(options);
    this.topologies = this.copies.topologies;
    this.losses = new Losses(this.copies, options);
    this.corruptRows = new CorruptRows(this.copies, options);
    this.refills = new Refills(this.copies, this.losses, options);
    this.outdated = new OutdatedDisks(this.copies);
    this.hints = new Hints(this.copies, this.losses, options);
    this.placement = new Placement(this.copies, this.losses, options);
    this.histories = new Histories(
      this.copies,
      (pod) => this.outdated.mayBeOutdated(pod) || this.refills.isRefilling(pod),
      options,
    );
    this.reapRounds = new ReapRounds(this.copies, this.corruptRows, this.losses, options);
    this.atomic = new AtomicRows(this.copies, this.losses, options);
    const isUnrepaired = (pod: string, key: Uint8Array) =>
      this.corruptRows.isSuspectSince(pod, key, options.nowMs()) ||
      this.refills.isRefilling(pod) ||
      this.topologies.newest?.isRemoved(pod) === true ||
      this.isRecovering(pod);
    this.excuses = new Excuses(this.copies, options.atomicKeys ?? [], isUnrepaired);
    this.resizes = new Resizes(this.copies, this.losses, options, isUnrepaired);
    this.provenance = new Provenance(options);
    this.epochs = new Epochs(options);
    this.newOwners = new NewOwners({ ...options, blame: (what) => options.blame('I10', what) });
  }

  /** Whether some node is fetching state from others, to repair a corrupt row or to fill a new slot. */
  get isAnyoneFilling(): boolean {
    return this.corruptRows.hasSuspects || this.topologies.isAnyoneFilling;
  }

  // ---- entries ----

  changed(pod: string, table: Table, at: Locator, value: Uint8Array | undefined): void {
    const mirror = this.copies.diskOf(pod)[table];
    const name = latin1(at.key);
    const before = mirror.get(name);
    if (value === undefined) {
      mirror.delete(name);
      if (table === 'rows') this.onRowDeleted(pod, at, before);
      else if (!this.corruptRows.onReplaced(pod, table, at.prefix)) this.hints.onDeleted(pod, at.key, before);
      return;
    }
    const held = decodeEntry(value);
    mirror.set(name, held);
    if (this.corruptRows.onReplaced(pod, table, at.prefix) && !held.isSuspect)
      this.options.blame('I14', `${pod} did not mark the replacement of a corrupt entry as suspect`);
    if (table === 'rows' && !held.isSuspect) {
      if (before?.isSuspect === true) this.corruptRows.checkWaited(pod, name);
      this.corruptRows.clearSuspect(pod, name);
    }
    if (table === 'rows' && before?.stamp === held.stamp && writesOf(before) !== writesOf(held))
      this.options.blame('I17', `${pod} changed the siblings of a row and kept its stamp`);
    this.provenance.check(at.key, before?.state, held.state, pod);
    this.atomic.onChanged(
      pod,
      table,
      at.key,
      held.state,
      table === 'hints' && (before !== undefined || this.isRestoring(pod)),
    );
    if (table === 'rows') this.corruptRows.onRowChanged(pod, at.key, before?.state, held.state);
    const ring = this.topologies.of(pod);
    const isWriteReplica = ring !== undefined && isReplicaOf(ring, at.key, pod);
    // A hint that the node held before it became a replica of the key may remain for a moment.
    if (isWriteReplica ? table === 'hints' && before === undefined : table === 'rows')
      this.options.blame('I3', `${pod} stores an entry in ${table} that belongs elsewhere`);
    if (before !== undefined) {
      this.histories.checkGrowth(pod, at, before, held.state);
      if (before.isSuspect && !held.isSuspect) this.corruptRows.checkRepaired(pod, at.key, held.state);
    }
    if (table === 'hints') this.hints.onChanged(pod, at.key, before, held);
  }

  private isRecovering(pod: string): boolean {
    const store = this.stores.get(pod);
    return store !== undefined && isRecovering(store);
  }

  private isRestoring(pod: string): boolean {
    const disk = this.topologies.of(pod)?.member(pod)?.disk;
    return disk?.startsWith(RESTORED_DISK) === true && this.refills.isRefilling(pod);
  }

  /**
   * Checks the deletion of a row. It is legal if the node no longer replicates the key, the row was reaped or
   * came from an outdated backup, or it stood for a corrupt row and the repair found no data (design
   * principle 6).
   */
  private onRowDeleted(pod: string, at: Locator, before: StoredEntry | undefined): void {
    const key = this.options.keyAt(at.prefix) ?? at.key;
    const name = latin1(key);
    const ring = this.topologies.of(pod);
    const isDropped = ring !== undefined && !isReplicaOf(ring, key, pod);
    const wasCorrupt = before === undefined && this.corruptRows.onReplaced(pod, 'rows', at.prefix);
    // A backup from before a reap round: the other owners have all of its data, and its node is not
    // authoritative yet.
    const isOlder =
      (this.backupEpochs.get(pod) ?? Number.POSITIVE_INFINITY) < this.histories.reapEpochAt(pod, at);
    const isOutdated = this.isRestoring(pod) && isOlder;
    if (wasCorrupt && !isDropped) {
      if (!isOutdated) this.corruptRows.checkWaited(pod, name);
      this.corruptRows.clearSuspect(pod, name);
      return;
    }
    if (isDropped) {
      this.corruptRows.onReplaced(pod, 'rows', locate(key).prefix);
      this.corruptRows.clearSuspect(pod, name);
      this.placement.checkDropped(pod, key, before);
      return;
    }
    // No reap round touches a suspect row.
    if (before?.isSuspect === false && this.histories.isReaped(pod, key, at, before)) return;
    if (isOutdated) {
      this.corruptRows.clearSuspect(pod, name);
      if (before !== undefined) this.losses.loseCopy(key, before.state);
      return;
    }
    if (before?.isSuspect !== true || !isEmptyState(before.state)) {
      this.options.blame('I8', `${pod} removed a row`);
      return;
    }
    this.corruptRows.checkWaited(pod, name);
    this.corruptRows.checkRepaired(pod, key, before.state);
    this.corruptRows.clearSuspect(pod, name);
  }

  // ---- disks ----

  /**
   * Compares a reopened store with the mirror. Extra data is legal on a disk that has lost some: if the
   * frames written after a WAL truncation are identical to the old ones, the frames behind them become valid
   * again, and the next recovery restores them.
   */
  opened(pod: string, store: Store, isTorn: boolean): void {
    if (!this.losses.isFaulting(pod) && this.outdated.hasAbandoned(pod, store.disk)) {
      this.withDataLoss(pod, () => this.opened(pod, store, false), false);
      this.refills.onWiped(pod);
      this.options.onDiskAbandoned(pod);
      return;
    }
    this.stores.set(pod, store);
    this.backupEpochs.set(pod, originOf(store)?.epoch);
    this.topologies.opened(pod, store.readMeta('topology'));
    const tables = this.copies.disks.get(pod);
    const mayDiffer = this.losses.isFaulting(pod) || tables === undefined;
    if (mayDiffer) {
      this.epochs.forget(pod);
      this.outdated.onDiskChanged(pod, store.disk);
    }
    for (const table of TABLES) {
      const found = new Map<string, FoundEntry>();
      for (const entry of store.scan(table, undefined, ENTRIES_MAX)) {
        if (entry.kind === 'found') found.set(latin1(entry.at.key), entry);
        else this.corruptRows.onFoundCorrupt(pod, table, entry.at.prefix);
      }
      if (mayDiffer) this.copies.diskOf(pod)[table] = this.mirrorOf(pod, table, found);
      else this.compare(pod, table, tables[table], found, isTorn);
    }
  }

  private mirrorOf(pod: string, table: Table, found: ReadonlyMap<string, FoundEntry>): TableMirror {
    const mirror: TableMirror = new Map();
    for (const [name, { value }] of found) {
      const held = decodeEntry(value);
      mirror.set(name, held);
      if (table === 'rows' && held.isSuspect) this.corruptRows.markSuspect(pod, name);
    }
    return mirror;
  }

  /** Checks that a reopened table has what was committed (invariant 1). */
  private compare(
    pod: string,
    table: Table,
    old: TableMirror,
    found: ReadonlyMap<string, FoundEntry>,
    isTorn: boolean,
  ): void {
    for (const [name, { at, value }] of found) {
      const committed = old.get(name);
      const reopened = decodeEntry(value);
      if (committed?.digest === reopened.digest && committed.hintSlots === reopened.hintSlots) continue;
      if (isTorn) this.atomic.onTornCommit(at.key, reopened.state);
      if (isTorn) this.changed(pod, table, at, value.slice());
      else if (
        this.losses.hasDiskLoss(pod) &&
        (committed === undefined || isCovered(committed.state, reopened.state))
      )
        old.set(name, reopened);
      else this.options.blame('I1', `${pod} has an entry in ${table} that differs from the committed one`);
    }
    for (const name of old.keys()) {
      if (found.has(name)) continue;
      if (isTorn && table === 'hints') old.delete(name);
      else this.options.blame('I1', `${pod} has lost a committed entry of ${table}`);
    }
  }

  /**
   * Runs `injectFault`, which may destroy anything on the pod's disk, and lowers the required copies of the
   * affected writes.
   */
  withDataLoss(pod: string, injectFault: () => void, isRolledBack: boolean): void {
    this.corruptRows.forget(pod);
    const lose = () => this.losses.loseDisk(pod, injectFault);
    this.excuses.during(pod, lose, isRolledBack);
  }

  /** Records that a pod counts towards a quorum without having noticed that its disk is an older copy. */
  onServedUnaware(pod: string): void {
    this.losses.onServedUnaware(pod);
    this.excuses.onServedUnaware(pod);
  }

  /** Records that an entry of a running pod became corrupt. */
  onCorrupted(pod: string, table: Table, at: Locator): void {
    const lose = () => this.copies.diskOf(pod)[table].delete(latin1(at.key));
    this.corruptRows.onCorrupted(pod, table, at);
    if (table === 'rows') this.excuses.during(pod, () => this.losses.loseRow(pod, at.key, lose), false);
    else this.losses.loseHint(pod, at.key, lose);
  }

  // ---- topologies ----

  logged(pod: string, { event, fields }: LogEvent): void {
    if (event === 'topology_adopted') this.epochs.onAdopted(pod, Number(fields?.['epoch']));
    if (event === 'recalled' || event === 'refilled') this.excuses.onRecovered(pod);
    if (event === 'recalled') this.refills.onRecovered(pod);
    if (event === 'refilled') this.refills.onRefilled(pod);
  }

  /** Returns the newest topology, and every other one that a member has held since `sinceMs`. */
  ringsSince(sinceMs: number): readonly Ring[] {
    const { newest } = this.topologies;
    if (newest === undefined) return [];
    const held = newest.topology.members.flatMap(({ name }) => this.topologies.of(name) ?? []);
    const replaced = [...this.replacedMs].flatMap(([ring, atMs]) => (atMs >= sinceMs ? [ring] : []));
    return [...new Set([newest, ...held, ...replaced])];
  }

  recorded(pod: string, name: string, value: Uint8Array): void {
    if (name !== 'topology') return;
    const last = this.topologies.newest;
    const copies = this.options.keys().map((key) => this.copies.spreadOf(key));
    const replaced = this.topologies.of(pod);
    if (replaced !== undefined) this.replacedMs.set(replaced, this.options.nowMs());
    const { topology } = this.topologies.recorded(pod, value);
    this.lastTopologyMs = this.options.nowMs();
    const { newest } = this.topologies;
    if (last !== undefined && newest?.topology.epoch === last.topology.epoch + 1) {
      this.losses.loseReplaced(last, newest, copies);
      this.resizes.onNextTopology(last, newest);
      this.excuses.onNextTopology(last, newest);
      this.atomic.onNextTopology(last, newest);
      this.awaitRefills(last, newest);
      this.newOwners.onNextTopology(last, newest);
      this.reapRounds.onNextTopology(last, newest);
    }
    if (newest !== last) {
      this.outdated.onNewTopology();
      this.placement.checkOwnerChange();
    }
    this.epochs.onRecorded(pod, value, topology);
  }

  private awaitRefills(last: Ring, next: Ring): void {
    for (const { name, state } of next.topology.members)
      if (state === 'refilling' && last.member(name) === undefined) this.refills.onWiped(name);
  }
}

function writesOf({ state }: StoredEntry): string {
  return state.siblings.map(({ writeId }) => writeId).join('');
}

interface FoundEntry {
  readonly at: Locator;
  readonly value: Uint8Array;
}

const TABLES: readonly Table[] = ['rows', 'hints'];
/** More than any run writes. */
const ENTRIES_MAX = 1_000_000;
