import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ProcessLimits } from '../runner/cgroups.ts';

/** The baseline of Amazon's gp3. */
const BYTES_PER_SECOND = 125e6;

/** Limits the disk for each storage process, as if it had a volume of its own. */
export class Volumes extends ProcessLimits {
  private readonly disk: string;

  constructor(iops: number) {
    const disk = diskOf(tmpdir());
    super('blkio', {
      v1: {
        'blkio.throttle.read_iops_device': `${disk} ${iops}`,
        'blkio.throttle.write_iops_device': `${disk} ${iops}`,
        'blkio.throttle.read_bps_device': `${disk} ${BYTES_PER_SECOND}`,
        'blkio.throttle.write_bps_device': `${disk} ${BYTES_PER_SECOND}`,
      },
      v2: {
        'io.max': `${disk} riops=${iops} wiops=${iops} rbps=${BYTES_PER_SECOND} wbps=${BYTES_PER_SECOND}`,
      },
    });
    this.disk = disk;
  }

  /** The reads and writes of all volumes so far. */
  get operations(): number {
    const file = this.cgroup.isV2 ? 'io.stat' : 'blkio.throttle.io_serviced';
    return [...this.folders.values()]
      .flatMap((folder) => readFileSync(join(folder, file), 'utf8').split('\n'))
      .filter((line) => line.startsWith(`${this.disk} `))
      .flatMap((line) => [...line.matchAll(/(?:Read |Write |[rw]ios=)(\d+)/g)])
      .reduce((sum, [, count]) => sum + Number(count), 0);
  }
}

/** Returns `major:minor` of the whole disk, because the kernel does not limit a partition. */
function diskOf(folder: string): string {
  const { dev } = statSync(folder);
  const device = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
  if (!existsSync(device))
    throw new Error(`a limited disk needs TMPDIR on a block device, and ${folder} is on none`);
  const disk = existsSync(join(device, 'partition')) ? dirname(realpathSync(device)) : device;
  return readFileSync(join(disk, 'dev'), 'utf8').trim();
}
