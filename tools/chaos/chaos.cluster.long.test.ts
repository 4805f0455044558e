import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const canPartition = spawnSync('unshare', ['--net', '--mount', 'iptables', '-L']).status === 0;
if (!canPartition)
  process.stderr.write('SKIPPED: the chaos test, because network namespaces or iptables are unavailable\n');

it.runIf(canPartition)(
  'a minute of kills, freezes, partitions and full disks on ten machines loses no acknowledged write',
  async () => {
    const main = join(import.meta.dirname, 'main.ts');
    const { stdout } = await promisify(execFile)(process.execPath, [main, '--seconds', '60']);
    expect(stdout).toMatch(/Nothing was lost/);
  },
  400_000,
);
