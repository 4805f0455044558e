import { type Member, Ring } from '@circlet/shared/ring/topology.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { readVote } from '@circlet/storage/core/paxos/acceptor.ts';
import { Voters } from '@circlet/storage/core/paxos/voters.ts';
import { RestoredRows } from '@circlet/storage/core/refill/restored-rows.ts';
import { isAuthoritative } from '../checks/atomic/voters.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { type Disk, isRecovering } from '../world/disk.ts';
import { atomicKeyNamed } from '../scenarios/atomic-calls.ts';
import { keyNamed } from '../scenarios/story.ts';
import type { Frame } from '../world/tap.ts';
import type { World } from '../world/world.ts';
import type { FaultStep, Plan } from './plan.ts';
import { Rollbacks } from './rollbacks.ts';

type StepOf<Name> = FaultStep & { readonly fault: Name };
export type DiskStep = StepOf<'wipe' | 'restore' | 'flipRow' | 'flipLog'>;

/** Injects the loss of whole disks and of single rows, but never faster than the cluster can repair it. */
export class DiskFaults {
  /** Pods whose disk was wiped or abandoned. Each rejoins with an empty disk and is refilled. */
  readonly wiped = new Set<string>();
  /** The members that an operator has asked to remove or replace as dead. */
  readonly givenUp = new Set<string>();
  readonly rollbacks: Rollbacks;
  /** Whether a row was corrupted. Its replacement is not authoritative for a while. */
  hasCorruptRow = false;
  /**
   * Whether a WAL was truncated. Its node is not authoritative until it has recovered from the other owners.
   */
  hasTruncatedWal = false;
  /** Whether a hint was corrupted. Hints are not repaired. */
  hasCorruptHint = false;
  private readonly world: World;
  private readonly watch: ReplicaWatch;
  private readonly narrate: (line: string) => void;
  private readonly older = new Map<FaultStep, { readonly disk: Disk; readonly epoch: number }>();
  private readonly backups = new Map<
    FaultStep,
    { readonly pieces: readonly Uint8Array[]; readonly epoch: number }
  >();

  constructor(world: World, watch: ReplicaWatch, narrate: (line: string) => void) {
    this.world = world;
    this.watch = watch;
    this.narrate = narrate;
    this.rollbacks = new Rollbacks(world, watch);
  }

  /** Schedules the snapshots and backups that later steps will restore. */
  prepare({ steps }: Plan, startMs: number): void {
    const { world } = this;
    for (const step of steps) {
      if (step.kind !== 'fault') continue;
      const before = (ageMs: number, make: () => void) =>
        world.time.at(startMs + Math.max(0, step.atMs - ageMs), make);
      if (step.fault === 'restore')
        before(step.ageMs, () => {
          this.older.set(step, { disk: world.cloneDisk(step.pod), epoch: this.epochOf(step.pod) });
        });
      if (step.fault === 'wipe' && step.backupAgeMs !== undefined)
        before(step.backupAgeMs, () => {
          // A node refuses to back up restored rows that it has not checked yet, because the backup would
          // misstate their age.
          if (!RestoredRows.areUnsortedIn(world.store(step.pod)))
            this.backups.set(step, { pieces: world.takeBackup(step.pod), epoch: this.epochOf(step.pod) });
        });
    }
  }

  /**
   * Whether a disk may be lost now. Losing one before the previous one is refilled would lose data through no
   * fault of the product.
   */
  get canLoseOne(): boolean {
    return this.staying >= MEMBERS_MIN && this.areComplete && this.hasVoteToSpare;
  }

  /** A member does not vote for its own removal, so while that vote is open, it counts as lost already. */
  private get hasVoteToSpare(): boolean {
    const { newest } = this.watch.topologies;
    if (newest === undefined) return true;
    const { names, majority, instance } = new Voters(new Ring(newest.topology, this.world.clusterKey));
    const isOpen = names.some((name) => readVote(this.world.store(name), instance).promised !== undefined);
    const left = names.filter((name) => !this.givenUp.has(name)).length;
    return !isOpen || left === names.length || left > majority;
  }

  /**
   * Returns whether the old disk may be reattached. A replaced disk is fenced for good, and one from before a
   * reap round counts as lost.
   */
  canRestore(step: StepOf<'restore'>): boolean {
    const older = this.older.get(step);
    if (older === undefined || this.wiped.has(step.pod)) return false;
    const isCurrent = older.epoch >= (this.watch.topologies.newest?.fence ?? 0);
    return isCurrent || (this.canLoseOne && !this.wouldUndoDeletes);
  }

  /**
   * With one replica, data from before a reap round is the only copy, so the node keeps it and deleted values
   * return.
   */
  private get wouldUndoDeletes(): boolean {
    const { newest } = this.watch.topologies;
    return (newest?.topology.replicas === 1 || newest?.resize?.replicas === 1) && newest.fence > 0;
  }

  /**
   * Returns whether that many members may leave. If one of only two loses its disk, no majority remains to
   * accept a new disk.
   */
  canLeave(pods: number): boolean {
    return this.staying - pods >= MEMBERS_MIN;
  }

  private get staying(): number {
    const members = this.watch.topologies.newest?.topology.members ?? [];
    return members.filter(({ state }) => state !== 'leaving').length;
  }

  /** Whether every member has the disk that the topology names, with complete data. */
  get areComplete(): boolean {
    const members = this.watch.topologies.newest?.topology.members ?? [];
    return members.every((member) => this.isComplete(member));
  }

  isComplete({ name, disk, state }: Member): boolean {
    return (
      state !== 'refilling' &&
      this.world.store(name).disk === disk &&
      !isRecovering(this.world.store(name)) &&
      !this.watch.outdated.mayBeOutdated(name)
    );
  }

  /** Applies the fault to the disk of a stopped pod. Returns whether it took effect. */
  change(step: DiskStep): boolean {
    const { world, watch } = this;
    const { pod, fault } = step;
    const older = this.older.get(step);
    const backup = this.backupFor(step);
    if (fault === 'flipLog' && this.wouldUndoDeletes) return false;
    const random = world.random.next;
    let isDone = true;
    const change = () => {
      if (backup !== undefined) world.restore(pod, backup);
      else if (fault === 'wipe') world.wipe(pod);
      else if (fault === 'restore' && older !== undefined) world.replaceDisk(pod, older.disk);
      else if (fault === 'flipRow' || fault === 'flipLog')
        world.changeDisk(pod, (disk) => {
          isDone = (fault === 'flipRow' ? disk.flipRowBit?.(random) : disk.flipWalBit?.(random)) === true;
        });
    };
    watch.withDataLoss(pod, change, fault === 'restore');
    if (fault === 'restore') this.rollbacks.onRolledBack(pod);
    if (fault === 'flipLog' && isDone) this.onWalTruncated(pod);
    if (step.fault === 'wipe') {
      const dropRefills = world.tap({ to: pod, kind: 'refillResponse' }, 'drop');
      world.time.after(step.refillMs, () => dropRefills.stop());
      this.onWiped(pod);
      watch.refills.onWiped(pod);
    }
    if (fault === 'flipRow' && isDone) this.hasCorruptRow = true;
    return isDone;
  }

  /**
   * Returns the step's backup, unless it would undo deletes. A node also keeps a backup's rows if their vnode has lost
   * its last copy since, as it can have under an earlier N of 1.
   */
  private backupFor(step: DiskStep): readonly Uint8Array[] | undefined {
    const backup = this.backups.get(step);
    const { newest } = this.watch.topologies;
    if (backup === undefined || newest === undefined || this.wouldUndoDeletes) return undefined;
    const isKept = newest.fence > 0 && newest.topology.lost.some((epoch) => epoch > backup.epoch);
    return isKept ? undefined : backup.pieces;
  }

  private epochOf(pod: string): number {
    return this.watch.topologies.of(pod)?.topology.epoch ?? 0;
  }

  /** Records that the pod's disk is empty from now on. */
  onWiped(pod: string): void {
    if (!this.wiped.has(pod)) this.watchReplies(pod, () => this.world.memberState(pod) === 'refilling');
    this.wiped.add(pod);
  }

  private onWalTruncated(pod: string): void {
    this.hasTruncatedWal = true;
    this.watchReplies(pod, () => this.world.store(pod).mayHaveLostCommits);
  }

  /** Checks that a node sends no authoritative reply while it knows that its data is incomplete (rule 13). */
  private watchReplies(pod: string, isIncomplete: () => boolean): void {
    const isEarly = (message: Message) => isAuthoritative(message) && isIncomplete();
    const where = (message: Message, { header }: Frame) => {
      // A reply from an earlier boot may still be in flight.
      if (!isEarly(message) || header.boot !== this.world.bootOf(pod)) return false;
      this.watch.refills.onEarlyReply(pod);
      return true;
    };
    this.world.tap(
      { from: pod, kind: ['readReply', 'proposeReply', 'stepReply', 'proposeAllReply', 'voteReply'], where },
      'watch',
    );
  }

  /**
   * Corrupts the key's entry on the step's pod or, since a plan does not know the placement, on one that
   * holds it. Returns false if none does.
   */
  rot(step: StepOf<'rot'>): boolean {
    const at = locate(
      step.isAtomic === true ? atomicKeyNamed(`atomic-${step.key}`) : keyNamed(`key-${step.key}`),
    );
    const { world, watch } = this;
    const candidates =
      step.of === 'rows'
        ? watch.copies.ownersOf(at.key)
        : world.storage.filter((pod) => world.store(pod).get('hints', at).kind === 'found');
    const pod = candidates.includes(step.pod)
      ? step.pod
      : candidates[Number(step.pod.slice(1)) % Math.max(1, candidates.length)];
    if (pod === undefined || !world.corrupt(pod, step.of, at)) return false;
    watch.onCorrupted(pod, step.of, at);
    if (step.of === 'rows') this.hasCorruptRow = true;
    else this.hasCorruptHint = true;
    return true;
  }

  /**
   * Corrupts the key's row on its first owner, or on all, after the last client read. Only the scrub can find
   * it.
   */
  corruptUnread(key: FullKey, isEverywhere: boolean): void {
    const at = locate(key);
    const owners = this.watch.copies.ownersOf(key);
    for (const owner of isEverywhere ? owners : owners.slice(0, 1)) {
      if (!this.world.corrupt(owner, 'rows', at)) continue;
      this.narrate(`a row on ${owner} becomes corrupt, and no client reads it`);
      this.watch.onCorrupted(owner, 'rows', at);
      this.hasCorruptRow = true;
    }
  }
}

const MEMBERS_MIN = 3;
