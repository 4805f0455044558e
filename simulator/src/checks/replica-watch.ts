import { isEmptyState } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { RESTORED_DISK, type Ring } from '@circlet/shared/ring/topology.ts';
import { originOf } from '@circlet/storage/core/backup/pieces.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { Locator, Store, Table } from '@circlet/storage/core/store/store.ts';
import type { WorldWatch } from '../world/world-options.ts';
import { Births } from './births.ts';
import { Copies, type Held, heldIn, isCovered, type Shelf } from './copies.ts';
import { DamagedRows } from './damaged-rows.ts';
import { Epochs } from './epochs.ts';
import { Fillings } from './fillings.ts';
import { Hints } from './hints.ts';
import { Histories } from './histories.ts';
import { Losses } from './losses.ts';
import { OutdatedDisks } from './outdated-disks.ts';
import { Placement } from './placement.ts';
import { ReapRounds } from './reap-rounds.ts';
import { Refills } from './refills.ts';
import { keeps, type Topologies } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * The white box: every entry of every disk as it became durable, and what may never happen to one. It hears what disks do, keeps
 * their copies, and asks each check what it concerns. What a killed process had committed is there when the next one starts.
 */
export class ReplicaWatch implements WorldWatch {
  readonly copies: Copies;
  readonly topologies: Topologies;
  readonly losses: Losses;
  readonly damagedRows: DamagedRows;
  readonly refills: Refills;
  readonly hints: Hints;
  readonly outdated: OutdatedDisks;
  readonly placement: Placement;
  /** When a topology was last adopted. */
  lastMovedMs = Number.NEGATIVE_INFINITY;
  private readonly options: WatchOptions;
  /** By pod: the epoch of the backup that its disk was restored from. */
  private readonly backupEpochs = new Map<string, number | undefined>();
  private readonly births: Births;
  private readonly epochs: Epochs;
  private readonly fillings: Fillings;
  private readonly histories: Histories;
  private readonly reapRounds: ReapRounds;

  constructor(options: WatchOptions) {
    this.options = options;
    this.copies = new Copies(options);
    this.topologies = this.copies.topologies;
    this.losses = new Losses(this.copies, options);
    this.damagedRows = new DamagedRows(this.copies, options);
    this.refills = new Refills(this.copies, this.losses, options);
    this.outdated = new OutdatedDisks(this.copies);
    this.hints = new Hints(this.copies, this.losses, options);
    this.placement = new Placement(this.copies, this.losses, options);
    this.histories = new Histories(
      this.copies,
      (pod) => this.outdated.mayHave(pod) || this.refills.isAwaited(pod),
      options,
    );
    this.reapRounds = new ReapRounds(this.copies, this.damagedRows, this.losses, options);
    this.births = new Births(options);
    this.epochs = new Epochs(options);
    this.fillings = new Fillings({ ...options, blame: (what) => options.blame('I10', what) });
  }

  /** Somebody is told what the others have: of a damaged row, or of what it is to own. */
  get isAnyoneFilling(): boolean {
    return this.damagedRows.areThere || this.topologies.isAnyoneFilling;
  }

  // ---- entries ----

  changed(pod: string, table: Table, at: Locator, value: Uint8Array | undefined): void {
    const shelf = this.copies.diskOf(pod)[table];
    const name = latin1(at.key);
    const before = shelf.get(name);
    if (value === undefined) {
      shelf.delete(name);
      if (table === 'rows') this.vacated(pod, at, before);
      else if (!this.damagedRows.replaced(pod, table, at.prefix)) this.hints.gone(pod, at.key, before);
      return;
    }
    const held = heldIn(value);
    shelf.set(name, held);
    if (this.damagedRows.replaced(pod, table, at.prefix) && !held.isSuspect)
      this.options.blame('I14', `${pod} takes what replaced a damaged entry for whole`);
    if (table === 'rows' && !held.isSuspect) {
      if (before?.isSuspect === true) this.damagedRows.checkWaited(pod, name);
      this.damagedRows.isSure(pod, name);
    }
    this.births.learn(at.key, before?.state, held.state, pod);
    if (table === 'rows') this.damagedRows.changed(pod, at.key, before?.state, held.state);
    const ring = this.topologies.of(pod);
    const isKeeper = ring !== undefined && keeps(ring, at.key, pod);
    // A hint that was held for a slot before it came to this node is still there for a moment.
    if (isKeeper ? table === 'hints' && before === undefined : table === 'rows')
      this.options.blame('I3', `${pod} keeps in ${table} what belongs elsewhere`);
    if (before !== undefined) {
      this.histories.checkGrowth(pod, at, before, held.state);
      if (before.isSuspect && !held.isSuspect) this.damagedRows.checkHealed(pod, at.key, held.state);
    }
    if (table === 'hints') this.hints.changed(pod, at.key, before, held);
  }

  /** Only what stood for a damaged row may go, when it was healed and there is nothing that it could hold (law 6). */
  private vacated(pod: string, at: Locator, before: Held | undefined): void {
    const key = this.options.keyAt(at.prefix) ?? at.key;
    const name = latin1(key);
    const ring = this.topologies.of(pod);
    const isDropped = ring !== undefined && !keeps(ring, key, pod);
    const isGivenUp = before === undefined && this.damagedRows.replaced(pod, 'rows', at.prefix);
    // A backup from before a reap round: all that it has of the vnode, the others have, and its pod vouches for nothing yet.
    const isRestored = ring?.member(pod)?.disk.startsWith(RESTORED_DISK) === true;
    const isOlder = (this.backupEpochs.get(pod) ?? Number.POSITIVE_INFINITY) < this.histories.cutAt(pod, at);
    const isOutdated = isRestored && this.refills.isAwaited(pod) && isOlder;
    if (isGivenUp && !isDropped) {
      if (!isOutdated) this.damagedRows.checkWaited(pod, name);
      this.damagedRows.isSure(pod, name);
      return;
    }
    if (isDropped) {
      this.damagedRows.replaced(pod, 'rows', locate(key).prefix);
      this.damagedRows.isSure(pod, name);
      this.placement.dropped(pod, key, before);
      return;
    }
    if (before !== undefined && this.histories.isReaped(pod, key, at, before)) return;
    if (isOutdated) {
      this.damagedRows.isSure(pod, name);
      if (before !== undefined) this.losses.ofGone(key, before.state);
      return;
    }
    if (before?.isSuspect !== true || !isEmptyState(before.state)) {
      this.options.blame('I8', `${pod} removed a row`);
      return;
    }
    this.damagedRows.checkWaited(pod, name);
    this.damagedRows.checkHealed(pod, key, before.state);
    this.damagedRows.isSure(pod, name);
  }

  // ---- disks ----

  /**
   * A log that ended at a flipped bit can go on where it did: when what is written again is the same to the byte, the
   * frames behind it fit once more, and the next recovery brings back what they hold. More than was known is no loss.
   */
  opened(pod: string, store: Store, isTorn: boolean): void {
    if (!this.losses.isUnderWay(pod) && this.outdated.isGivenUp(pod, store.disk)) {
      this.lossy(pod, () => this.opened(pod, store, false), false);
      this.refills.isWiped(pod);
      this.options.gaveUpDisk(pod);
      return;
    }
    this.backupEpochs.set(pod, originOf(store)?.epoch);
    this.topologies.opened(pod, store.readMeta('topology'));
    const shelves = this.copies.disks.get(pod);
    const mayDiffer = this.losses.isUnderWay(pod) || shelves === undefined;
    if (mayDiffer) {
      this.epochs.forget(pod);
      this.outdated.changed(pod, store.disk);
    }
    for (const table of TABLES) {
      const found = new Map<string, Found>();
      for (const entry of store.scan(table, undefined, ENTRIES_MAX)) {
        if (entry.kind === 'found') found.set(latin1(entry.at.key), entry);
        else this.damagedRows.found(pod, table, entry.at.prefix);
      }
      if (mayDiffer) this.copies.diskOf(pod)[table] = this.shelfOf(pod, table, found);
      else this.compare(pod, table, shelves[table], found, isTorn);
    }
  }

  private shelfOf(pod: string, table: Table, found: ReadonlyMap<string, Found>): Shelf {
    const shelf: Shelf = new Map();
    for (const [name, { value }] of found) {
      const held = heldIn(value);
      shelf.set(name, held);
      if (table === 'rows' && held.isSuspect) this.damagedRows.doubt(pod, name);
    }
    return shelf;
  }

  /** I1: it has what it had. */
  private compare(
    pod: string,
    table: Table,
    old: Shelf,
    found: ReadonlyMap<string, Found>,
    isTorn: boolean,
  ): void {
    for (const [name, { at, value }] of found) {
      const was = old.get(name);
      const is = heldIn(value);
      if (was?.digest === is.digest && was.owed === is.owed) continue;
      if (isTorn) this.changed(pod, table, at, value.slice());
      else if (this.losses.isForgetful(pod) && (was === undefined || isCovered(was.state, is.state)))
        old.set(name, is);
      else this.options.blame('I1', `${pod} finds another entry in ${table} than was committed`);
    }
    for (const name of old.keys()) {
      if (found.has(name)) continue;
      if (isTorn && table === 'hints') old.delete(name);
      else this.options.blame('I1', `${pod} has lost a committed entry of ${table}`);
    }
  }

  /** Whatever `damage` does to the pod's disk, it may; acknowledged writes are owed so many copies less. */
  lossy(pod: string, damage: () => void, isVoterStill: boolean): void {
    this.damagedRows.forget(pod);
    this.losses.ofDisk(pod, damage, isVoterStill);
  }

  /** An entry that a running pod holds can no longer be read. */
  rotted(pod: string, table: Table, at: Locator): void {
    const lose = () => this.copies.diskOf(pod)[table].delete(latin1(at.key));
    this.damagedRows.rotted(pod, table, at);
    if (table === 'rows') this.losses.ofRow(pod, at.key, lose);
    else this.losses.ofHint(pod, at.key, lose);
  }

  // ---- topologies ----

  logged(pod: string, { event, fields }: LogEvent): void {
    if (event === 'topology_adopted') this.epochs.adopted(pod, Number(fields?.['epoch']));
    if (event === 'refilled') this.refills.refilled(pod);
  }

  recorded(pod: string, name: string, value: Uint8Array): void {
    if (name !== 'topology') return;
    const last = this.topologies.newest;
    const copies = this.options.keys().map((key) => this.copies.spreadOf(key));
    const { topology } = this.topologies.recorded(pod, value);
    this.lastMovedMs = this.options.nowMs();
    const { newest } = this.topologies;
    if (last !== undefined && newest?.topology.epoch === last.topology.epoch + 1) {
      this.losses.ofReplaced(last, newest, copies);
      this.awaitRefills(last, newest);
      this.fillings.follows(last, newest);
      this.reapRounds.follows(last, newest);
    }
    if (newest !== last) {
      this.outdated.moved();
      this.placement.changedOwners();
    }
    this.epochs.recorded(pod, value, topology);
  }

  private awaitRefills(last: Ring, next: Ring): void {
    for (const { name, state } of next.topology.members)
      if (state === 'refilling' && last.member(name) === undefined) this.refills.isWiped(name);
  }
}

interface Found {
  readonly at: Locator;
  readonly value: Uint8Array;
}

const TABLES: readonly Table[] = ['rows', 'hints'];
/** More than any run writes. */
const ENTRIES_MAX = 1_000_000;
