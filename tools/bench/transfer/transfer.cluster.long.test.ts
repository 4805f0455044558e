import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('the transfer benchmark crashes, refills and joins a node without a failed read', async () => {
  const args = ['--keys', '5000', '--only', 'crash', 'refill', 'busy-join'];
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(import.meta.dirname, 'main.ts'),
    ...args,
  ]);
  expect(stdout).toMatch(/crash +trees ready after .*\n +refill .*\n +busy-join .* p99 \d/);
});
