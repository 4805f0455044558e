import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

type Controller = 'memory' | 'blkio' | 'cpu';

/** What to write into which file of a cgroup, for version 1 and version 2 of cgroups. */
export type Settings = Readonly<Record<'v1' | 'v2', Readonly<Record<string, string | number>>>>;

/** Gives each of some running processes a cgroup of its own, with the same limits. Disposing of it lifts them. */
export class ProcessLimits {
  protected readonly cgroup: ReturnType<typeof ownCgroup>;
  protected readonly folders = new Map<number | 'probe', string>();
  private readonly settings: Settings;
  private readonly cancelCleanUp = atExit(() => this[Symbol.dispose]());

  constructor(controller: Controller, settings: Settings) {
    this.cgroup = ownCgroup(controller);
    this.settings = settings;
    try {
      this.make('probe');
    } catch (cause) {
      const files = Object.keys(settings[this.cgroup.isV2 ? 'v2' : 'v1']).join(', ');
      throw new Error(`this benchmark needs root, and cgroups that have ${files}`, { cause });
    }
  }

  /** Limits each process that is not limited yet. */
  attach(pids: readonly number[]): void {
    for (const pid of pids)
      if (!this.folders.has(pid)) writeFileSync(join(this.make(pid), 'cgroup.procs'), `${pid}`);
  }

  [Symbol.dispose](): void {
    for (const folder of this.folders.values()) {
      for (const pid of readFileSync(join(folder, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? [])
        moveUnlessEnded(pid, this.cgroup.own);
      removeWhenEmpty(folder);
    }
    this.folders.clear();
    this.cancelCleanUp();
  }

  private make(owner: number | 'probe'): string {
    const { own, isV2 } = this.cgroup;
    // In v2, only the root can both hold processes and give a controller to its children.
    const folder = join(isV2 ? '/sys/fs/cgroup' : own, `circlet-limit-${process.pid}-${owner}`);
    mkdirSync(folder);
    this.folders.set(owner, folder);
    for (const [file, value] of Object.entries(this.settings[isV2 ? 'v2' : 'v1']))
      writeFileSync(join(folder, file), `${value}`, { flag: 'r+' });
    return folder;
  }
}

function moveUnlessEnded(pid: string, cgroup: string): void {
  try {
    writeFileSync(join(cgroup, 'cgroup.procs'), pid);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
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

export function ownCgroup(controller: Controller): { readonly own: string; readonly isV2: boolean } {
  const lines = readFileSync('/proc/self/cgroup', 'utf8');
  // Version 1 can mount several controllers together, as in `cpu,cpuacct`.
  const v1 = new RegExp(String.raw`^\d+:(?:\w+,)*${controller}(?:,\w+)*:(.*)$`, 'm').exec(lines)?.[1];
  if (v1 !== undefined) return { own: join('/sys/fs/cgroup', controller, v1), isV2: false };
  return { own: join('/sys/fs/cgroup', /^0::(.*)$/m.exec(lines)?.[1] ?? ''), isV2: true };
}
