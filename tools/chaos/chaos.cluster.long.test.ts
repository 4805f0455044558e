import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const canPart = spawnSync('unshare', ['--net', '--mount', 'iptables', '-L']).status === 0;
if (!canPart)
  process.stderr.write(
    'SKIPPED: machines that are cut off, as network namespaces and iptables cannot be had here\n',
  );

it.runIf(canPart)(
  'a minute of kills, freezes, partitions and full disks on ten machines loses nothing',
  async () => {
    const main = join(import.meta.dirname, 'main.ts');
    const { stdout } = await promisify(execFile)(process.execPath, [main, '--seconds', '60']);
    expect(stdout).toMatch(/Nothing was lost/);
  },
  400_000,
);
