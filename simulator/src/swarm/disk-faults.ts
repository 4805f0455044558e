import type { Message } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { RestoredRows } from '@circlet/storage/core/refill/restored-rows.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import type { Disk } from '../world/disk.ts';
import { keyNamed } from '../scenarios/story.ts';
import type { Frame } from '../world/tap.ts';
import type { World } from '../world/world.ts';
import type { FaultStep, Plan } from './plan.ts';

type Step<Name> = FaultStep & { readonly fault: Name };
export type DiskStep = Step<'wipe' | 'restore' | 'flipRow' | 'flipLog'>;

/** Disks that lose what is on them, all of it or a row: never faster than the others can make it good. */
export class DiskFaults {
  /** Pods whose disk was wiped, or given up by themselves: each is replaced by itself on an empty one, and refilled. */
  readonly wiped = new Set<string>();
  /** A row was damaged: what replaces it does not vouch for a while. */
  hasDamage = false;
  /** A log was cut short: its pod asks the others for what it lacks, and counts for nothing until then. */
  hasCutLog = false;
  /** A hint was: it stays as it is. */
  hasHintDamage = false;
  private readonly world: World;
  private readonly watch: ReplicaWatch;
  private readonly tell: (line: string) => void;
  private readonly older = new Map<FaultStep, { readonly disk: Disk; readonly epoch: number }>();
  private readonly backups = new Map<FaultStep, readonly Uint8Array[]>();

  constructor(world: World, watch: ReplicaWatch, tell: (line: string) => void) {
    this.world = world;
    this.watch = watch;
    this.tell = tell;
  }

  /** What a step needs before its time: the disk or the backup that it will restore. */
  prepare({ steps }: Plan, startMs: number): void {
    const { world } = this;
    for (const step of steps) {
      if (step.kind !== 'fault') continue;
      const before = (ageMs: number, make: () => void) =>
        world.time.at(startMs + Math.max(0, step.atMs - ageMs), make);
      if (step.fault === 'restore')
        before(step.ageMs, () => {
          const epoch = this.watch.topologies.of(step.pod)?.topology.epoch ?? 0;
          this.older.set(step, { disk: world.cloneDisk(step.pod), epoch });
        });
      if (step.fault === 'wipe' && step.backupAgeMs !== undefined)
        before(step.backupAgeMs, () => {
          // No pod makes one of rows that it has not sorted: it would not say how old they are.
          if (!RestoredRows.areIn(world.store(step.pod), true))
            this.backups.set(step, world.takeBackup(step.pod));
        });
    }
  }

  /** One at a time, and not while another is refilled: disks are lost faster than they are refilled by nobody's fault but ours. */
  get canLoseOne(): boolean {
    return this.staying >= MEMBERS_MIN && this.areWhole;
  }

  /** A disk that was replaced is fenced for good, and one from before a reap round is as good as lost. */
  canRestore(step: Step<'restore'>): boolean {
    const older = this.older.get(step);
    if (older === undefined || this.wiped.has(step.pod)) return false;
    const isOfToday = older.epoch >= (this.watch.topologies.newest?.fence ?? 0);
    return isOfToday || (this.canLoseOne && !this.wouldUndoDeletes);
  }

  /** With one copy of each key there is nobody to ask: what is from before a reap round is all there is, and is gone on with. */
  private get wouldUndoDeletes(): boolean {
    const { newest } = this.watch.topologies;
    return newest !== undefined && newest.topology.replicas === 1 && newest.fence > 0;
  }

  /** When one of two loses its disk, there is no majority that could name another. */
  canLeave(pods: number): boolean {
    return this.staying - pods >= MEMBERS_MIN;
  }

  private get staying(): number {
    const members = this.watch.topologies.newest?.topology.members ?? [];
    return members.filter(({ state }) => state !== 'leaving').length;
  }

  /** Whether each member is on the disk that it is known by, and has on it what it should. */
  get areWhole(): boolean {
    const members = this.watch.topologies.newest?.topology.members ?? [];
    return members.every(
      ({ name, disk, state }) =>
        state !== 'refilling' &&
        this.world.store(name).disk === disk &&
        !this.world.store(name).mayHaveLostCommits &&
        !this.watch.outdated.mayBeOutdated(name),
    );
  }

  /** The pod is down. Whether anything came of it. */
  change(step: DiskStep): boolean {
    const { world, watch } = this;
    const { pod, fault } = step;
    const older = this.older.get(step);
    const backup = this.wouldUndoDeletes ? undefined : this.backups.get(step);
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
    if (fault === 'flipLog' && isDone) this.mayHaveCutLog(pod);
    if (step.fault === 'wipe') {
      const deaf = world.tap({ to: pod, kind: 'refillResponse' }, 'drop');
      world.time.after(step.refillMs, () => deaf.stop());
      this.isWiped(pod);
      watch.refills.onWiped(pod);
    }
    if (fault === 'flipRow' && isDone) this.hasDamage = true;
    return isDone;
  }

  /** From now on the pod's disk is an empty one. */
  isWiped(pod: string): void {
    if (!this.wiped.has(pod)) this.watchVouching(pod, () => this.world.memberState(pod) === 'refilling');
    this.wiped.add(pod);
  }

  private mayHaveCutLog(pod: string): void {
    this.hasCutLog = true;
    this.watchVouching(pod, () => this.world.store(pod).mayHaveLostCommits);
  }

  /** Rule 13: what a pod has that lacks some of it, and knows so, counts for nothing. */
  private watchVouching(pod: string, lacks: () => boolean): void {
    const isEarly = (message: Message) =>
      message.kind === 'readReply' && message.role === 'owner' && message.content !== 'suspect' && lacks();
    const where = (message: Message, { header }: Frame) => {
      // What a process said before it died can still be on its way.
      if (!isEarly(message) || header.boot !== this.world.bootOf(pod)) return false;
      this.watch.refills.onEarlyReply(pod);
      return true;
    };
    this.world.tap({ from: pod, kind: 'readReply', where }, 'watch');
  }

  /** The plan does not know who holds the key: the pod it names, or one that does in its place. Whether anybody does. */
  rot(step: Step<'rot'>): boolean {
    const at = locate(keyNamed(`key-${step.key}`));
    const { world, watch } = this;
    const holders =
      step.of === 'rows'
        ? watch.copies.ownersOf(at.key)
        : world.storage.filter((pod) => world.store(pod).get('hints', at).kind === 'found');
    const pod = holders.includes(step.pod)
      ? step.pod
      : holders[Number(step.pod.slice(1)) % Math.max(1, holders.length)];
    if (pod === undefined || !world.corrupt(pod, step.of, at)) return false;
    watch.onCorrupted(pod, step.of, at);
    if (step.of === 'rows') this.hasDamage = true;
    else this.hasHintDamage = true;
    return true;
  }

  /** When nobody will read any more, a row of the key goes bad at its first owner or at all: only the scrub can find it. */
  rotUnread(key: FullKey, isEverywhere: boolean): void {
    const at = locate(key);
    const owners = this.watch.copies.ownersOf(key);
    for (const owner of isEverywhere ? owners : owners.slice(0, 1)) {
      if (!this.world.corrupt(owner, 'rows', at)) continue;
      this.tell(`a row of ${owner} goes bad, and nobody reads it`);
      this.watch.onCorrupted(owner, 'rows', at);
      this.hasDamage = true;
    }
  }
}

const MEMBERS_MIN = 3;
