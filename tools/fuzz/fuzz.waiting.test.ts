import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const SECONDS = 120;

it('a cluster survives two minutes of mutated requests and frames within 512 MB', async () => {
  const main = join(import.meta.dirname, 'main.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--max-old-space-size=256',
    main,
    '--seconds',
    `${SECONDS}`,
  ]);
  expect(stdout).toMatch(/^Nothing broke/m);
}, 400_000);
