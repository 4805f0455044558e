import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { HostJobs } from '@circlet/storage/core/background/job.ts';
import { isCut } from '@circlet/storage/core/backup/cut.ts';
import { decodePiece } from '@circlet/storage/core/backup/pieces.ts';
import type { Store } from '@circlet/storage/core/store/store.ts';
import { type MadeBackup, SteppedBackups } from '@circlet/storage/testing/stepped-backups.ts';
import type { World } from './world.ts';

/** A cluster backup with all the parts that were planned. */
export interface MadeClusterBackup {
  readonly isCut: boolean;
  readonly absent: readonly string[];
  readonly pieces: readonly Uint8Array[];
}

/** The backups of all nodes of a world. The production barrier begins them, and the production copier reads them. */
export class ClusterBackups {
  private readonly boots: SteppedBackups[] = [];
  private readonly current = new Map<string, SteppedBackups>();

  /** The world's option `backups`. */
  readonly open = (name: string, store: Store): SteppedBackups => {
    const backups = new SteppedBackups(store);
    this.boots.push(backups);
    this.current.set(name, backups);
    return backups;
  };

  /** The world's option `hostJobs`, with which the node's runner paces the copy, as in production. */
  readonly paced = (name: string): HostJobs => {
    const backups = must(this.current.get(name), 'the backups of the node are open');
    return {
      isWaiting: (job) => job === 'backup' && backups.state.status === 'running',
      grant: (_job, size) => {
        backups.slice = size;
        backups.step();
      },
      progress: () => undefined,
    };
  };

  isBusy(world: World, node: string): boolean {
    const backups = this.current.get(node);
    return world.isRunning(node) && (backups?.state.status === 'running' || backups?.hold.isWaiting === true);
  }

  /** Copies one piece of at most this many rows, and returns whether the node has more to copy. */
  step(world: World, node: string, rows: number): boolean {
    const backups = this.current.get(node);
    if (backups?.state.status !== 'running' || !world.isRunning(node)) return false;
    backups.slice = { ...backups.slice, rows };
    if (!world.isFrozen(node) && !world.isSyncing(node)) backups.step();
    return true;
  }

  /** Copies row by row, and stops after one of these keys. */
  copyThrough(world: World, node: string, keys: readonly FullKey[]): void {
    while (!world.isFrozen(node) && !world.isSyncing(node) && this.step(world, node, 1)) {
      const piece = this.current.get(node)?.lastPiece;
      const entries = piece === undefined ? [] : decodePiece(piece).entries;
      if (entries.some((entry) => keys.some((key) => equalBytes(key, entry.key)))) return;
    }
  }

  get made(): readonly MadeClusterBackup[] {
    const parts = this.boots.flatMap(({ made }) => made);
    return [...Map.groupBy(parts, ({ group }) => group?.id).values()].flatMap((each) => joined(each) ?? []);
  }
}

function joined(parts: readonly MadeBackup[]): MadeClusterBackup | undefined {
  const group = parts[0]?.group;
  const absent = group?.absent ?? [];
  if (group?.nodes.length !== parts.length + absent.length) return undefined;
  const states = parts.map(({ cut }) => cut);
  return { isCut: isCut(group, states), absent, pieces: parts.flatMap(({ pieces }) => pieces) };
}
