import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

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

/** A pod that was just killed takes a moment to leave its cgroup. */
export function removeWhenEmpty(directory: string): void {
  const untilMs = performance.now() + 5_000;
  for (;;) {
    try {
      rmdirSync(directory);
      return;
    } catch (error) {
      if (performance.now() > untilMs) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    }
  }
}

export function ownCgroup(controller: 'memory' | 'blkio'): { readonly own: string; readonly isV2: boolean } {
  const lines = readFileSync('/proc/self/cgroup', 'utf8');
  const v1 = new RegExp(String.raw`^\d+:${controller}:(.*)$`, 'm').exec(lines)?.[1];
  if (v1 !== undefined) return { own: join('/sys/fs/cgroup', controller, v1), isV2: false };
  return { own: join('/sys/fs/cgroup', /^0::(.*)$/m.exec(lines)?.[1] ?? ''), isV2: true };
}
