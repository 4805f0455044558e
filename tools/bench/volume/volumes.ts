import { existsSync, mkdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { ownCgroup, removeWhenEmpty } from '../overload/memory-cap.ts';

/** The baseline of Amazon's gp3. */
const BYTES_PER_SECOND = 125e6;

/** Limits the disk for each storage process, by a cgroup of its own. Create it before the processes, so that it outlives them. */
export class Volumes {
  private readonly cgroup = ownCgroup('blkio');
  private readonly disk = diskOf(tmpdir());
  private readonly made = new Map<number | 'probe', string>();
  private readonly cancelCleanUp = atExit(() => this[Symbol.dispose]());
  private readonly iops: number;

  constructor(iops: number) {
    this.iops = iops;
    try {
      this.make('probe');
    } catch (cause) {
      throw new Error('--volume needs root, and cgroups with the controller blkio (v1) or io (v2)', {
        cause,
      });
    }
  }

  /** Gives a volume to each process that has none yet. */
  attach(pids: readonly number[]): void {
    for (const pid of pids)
      if (!this.made.has(pid)) writeFileSync(join(this.make(pid), 'cgroup.procs'), `${pid}`);
  }

  /** The reads and writes of all volumes so far. */
  get operations(): number {
    const file = this.cgroup.isV2 ? 'io.stat' : 'blkio.throttle.io_serviced';
    return [...this.made.values()]
      .flatMap((folder) => readFileSync(join(folder, file), 'utf8').split('\n'))
      .filter((line) => line.startsWith(`${this.disk} `))
      .flatMap((line) => [...line.matchAll(/(?:Read |Write |[rw]ios=)(\d+)/g)])
      .reduce((sum, [, count]) => sum + Number(count), 0);
  }

  [Symbol.dispose](): void {
    for (const folder of this.made.values()) removeWhenEmpty(folder);
    this.cancelCleanUp();
  }

  private make(owner: number | 'probe'): string {
    const { own, isV2 } = this.cgroup;
    // In v2, only the root can both hold processes and give a controller to its children.
    const folder = join(isV2 ? '/sys/fs/cgroup' : own, `circlet-volume-${process.pid}-${owner}`);
    mkdirSync(folder);
    this.made.set(owner, folder);
    for (const direction of ['read', 'write'])
      for (const [unit, most] of Object.entries({ iops: this.iops, bps: BYTES_PER_SECOND })) {
        const file = isV2 ? 'io.max' : `blkio.throttle.${direction}_${unit}_device`;
        const limit = isV2 ? `${direction[0]}${unit}=${most}` : most;
        writeFileSync(join(folder, file), `${this.disk} ${limit}`, { flag: 'r+' });
      }
    return folder;
  }
}

/** Returns `major:minor` of the whole disk, because the kernel does not limit a partition. */
function diskOf(folder: string): string {
  const { dev } = statSync(folder);
  const device = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
  if (!existsSync(device))
    throw new Error(`--volume needs TMPDIR on a block device, and ${folder} is on none`);
  const disk = existsSync(join(device, 'partition')) ? dirname(realpathSync(device)) : device;
  return readFileSync(join(disk, 'dev'), 'utf8').trim();
}
