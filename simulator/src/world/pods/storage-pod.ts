import { Host } from '@circlet/shared/host/host.ts';
import type { Transaction } from '@circlet/shared/host/ports.ts';
import { wholeHash } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { StorageEvent, StorageTimer } from '@circlet/storage/core/effects.ts';
import { StorageNode } from '@circlet/storage/core/node.ts';
import { isDamage, isDiskFull, isFatalStoreError } from '@circlet/storage/sqlite/errors.ts';
import type { Disk } from '../disk.ts';
import { FaultyStore } from '../disks/faulty-store.ts';
import type { Process } from '../process.ts';
import { Crash, identityOf, Pod } from './pod.ts';
import { CLUSTER, type Surroundings } from './surroundings.ts';

/** How often a pod whose disk was full looks whether there is room again, as `storage/pod.ts` does. */
const FULL_RETRY_MS = 5_000;

/** Its disk outlives its processes, and can be another one for the next. */
export class StoragePod extends Pod {
  readonly role = 'storage';
  disk: Disk;
  store: FaultyStore;
  host: Host<StorageEvent, StorageTimer, never> | undefined;
  node: StorageNode | undefined;

  constructor(around: Surroundings, id: string, name: string, disk: Disk) {
    super(around, id, name);
    this.disk = disk;
    this.store = this.open();
  }

  replaceDisk(disk: Disk): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    this.disk = disk;
    this.store = this.open();
  }

  /** Whatever `change` does to the closed files is what the next process finds. */
  changeDisk(change: (disk: Disk) => void): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    change(this.disk);
    this.store = this.open(this.store);
  }

  private open(before?: FaultyStore): FaultyStore {
    const { id } = this;
    const { watch } = this.around.options;
    const store = new FaultyStore(
      this.disk.open(),
      watch && {
        changed: (table, at, value) => watch.changed(id, table, at, value),
        recorded: (name, value) => watch.recorded(id, name, value),
      },
      before,
    );
    watch?.opened(id, store, before?.isTorn ?? false);
    return store;
  }

  /**
   * The root of a vnode's Merkle tree, as other owners are told it; undefined while its rows are still being summed. Nobody but a
   * check wants to see it, so the node has no port for it: brackets get past `private`, and the compiler knows the types all the same.
   */
  rootOf(vnode: number): string | undefined {
    const trees = this.node?.['antiEntropy']['parts']?.trees;
    return trees?.isBuilt(vnode) === true ? wholeHash(trees.hash(wholeVnode(vnode))) : undefined;
  }

  protected override begin(process: Process): void {
    try {
      this.host = this.newHost(process);
    } catch (error) {
      if (!isDamage(error)) throw error;
      // The process ends, remembers why, and is started again.
      this.disk.failed?.(error);
      this.store = this.open(this.store);
      this.host = this.newHost(process);
    }
  }

  private newHost(process: Process): Host<StorageEvent, StorageTimer, never> {
    const { name, store, around } = this;
    const { options, founding, clusterKey, random } = around;
    const identity = identityOf('storage', name, random);
    const build = (boot: string) => {
      this.node = new StorageNode({
        name,
        boot,
        cluster: CLUSTER,
        clusterKey,
        store,
        seed: random.u32(),
        founding: founding.members.some((of) => of.name === name) ? founding : undefined,
        hintKeysMax: options.hintKeysMax ?? 1_000_000,
        hintBytesMax: options.hintBytesMax ?? 2 ** 40,
        joins: options.joins?.(name) ?? { zone: 'default', weight: 1 },
        repair: options.repair,
        version: '0.0.0',
      });
      return this.node;
    };
    return new Host<StorageEvent, StorageTimer, never>({
      ...this.hostOptions(process, identity),
      build,
      transaction: this.transaction(),
      respond: () => undefined,
      isFatal: (error) => {
        if (isDiskFull(error)) this.full(process);
        return error instanceof Crash || isFatalStoreError(error);
      },
      fatal: (error) => {
        this.disk.failed?.(error);
        this.crash();
      },
    });
  }

  /** The store is open again for whoever looks. */
  protected override finish(): void {
    this.host?.stop();
    this.store.close();
  }

  protected override ended(): void {
    this.host = this.node = undefined;
    this.store = this.open(this.store);
  }

  private transaction(): Transaction {
    return {
      begin: () => this.store.begin(),
      commit: () => {
        const { crashPoint } = this;
        if (crashPoint === 'beforeCommit') this.die();
        if (crashPoint === 'inCommit') {
          this.disk.markLog?.();
          this.store.commitUnseen();
          this.disk.tearLastCommit?.(this.around.random.next);
        } else {
          this.store.commit();
        }
        if (crashPoint !== undefined) this.die();
      },
      rollback: () => this.store.rollback(),
    };
  }

  /** Writes are refused until there is room; the pod looks for it as `storage/pod.ts` does. */
  private full(process: Process): void {
    const { store } = this;
    const { time } = this.around;
    if (store.readOnly) return;
    store.readOnly = true;
    const probe = () =>
      process.run(() => {
        if (process.isDead || this.store !== store) return;
        if (store.isFull) time.after(FULL_RETRY_MS, probe);
        else store.readOnly = false;
      });
    time.after(FULL_RETRY_MS, probe);
  }
}
