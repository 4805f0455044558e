import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('the scale benchmark reports both ratios, and that a new key writes more than its three copies', async () => {
  const flags = '--small 100 --large 1000 --operations 600 --new-keys 200 --rounds 1'.split(' ');
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(import.meta.dirname, 'scale.ts'),
    ...flags,
  ]);
  expect(stdout.match(/among 1000 keys: \d+\.\d\d of one among 100$/gm)).toHaveLength(2);
  const kilobytes = [...stdout.matchAll(/: ([\d.]+) KB written/g)].map((match) => Number(match[1]));
  expect(kilobytes).toHaveLength(2);
  expect(Math.min(...kilobytes)).toBeGreaterThan(3 * 0.256);
});
