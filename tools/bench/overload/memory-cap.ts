import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { ownCgroup, removeWhenEmpty } from '../runner/cgroups.ts';

/** One memory cgroup for each pod, below the cgroup of this process. The kernel kills a pod that needs more than its limit. */
export interface MemoryCap {
  /** Pods that are started with this environment enter their cgroup. */
  readonly env: Readonly<Record<string, string>>;
  /** Call it after the pods have ended. */
  remove(): void;
}

let caps = 0;

/**
 * Creates the cgroups, or returns the reason why it cannot. It needs root, or a delegated cgroup with the
 * memory controller.
 */
export function capMemory(limitsMiB: Readonly<Record<string, number>>): MemoryCap | string {
  const made: string[] = [];
  const make = (directory: string) => {
    mkdirSync(directory);
    made.unshift(directory);
  };
  const remove = () => {
    cancel();
    for (const directory of made.splice(0)) removeWhenEmpty(directory);
  };
  const cancel = atExit(remove);
  try {
    const { own, isV2 } = ownCgroup('memory');
    const parent = join(own, `circlet-${process.pid}-${caps++}`);
    make(parent);
    if (isV2) writeFileSync(join(parent, 'cgroup.subtree_control'), '+memory');
    for (const [name, mebibytes] of Object.entries(limitsMiB)) {
      make(join(parent, name));
      const set = (file: string, value: number) => writeFileSync(join(parent, name, file), `${value}`);
      set(isV2 ? 'memory.max' : 'memory.limit_in_bytes', mebibytes * 2 ** 20);
      const swap = isV2 ? 'memory.swap.max' : 'memory.swappiness';
      if (existsSync(join(parent, name, swap))) set(swap, 0);
    }
    const preload = new URL('enter-cgroup.ts', import.meta.url).href;
    return { env: { MEMORY_CAP_DIR: parent, NODE_OPTIONS: `--import=${preload}` }, remove };
  } catch (error) {
    remove();
    return error instanceof Error ? error.message : String(error);
  }
}
