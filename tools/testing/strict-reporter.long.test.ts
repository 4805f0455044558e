import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it.each([
  { CI: 'true', title: 'power cut', status: 1 },
  { CI: '', title: 'power cut', status: 0 },
  { CI: 'true', title: 'no test has this title', status: 0 },
])('without strace, the tests matching $title exit with $status if CI is $CI', ({ CI, title, status }) => {
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    'storage/src/sqlite/power-cut.integration.test.ts',
    '-t',
    title,
  ];
  const run = spawnSync(process.execPath, args, {
    cwd: join(import.meta.dirname, '../..'),
    env: { CI, PATH: '/nonexistent' },
    encoding: 'utf8',
  });
  expect(run.status).toEqual(status);
  expect(run.stderr.includes('CI allows no skipped test')).toEqual(status === 1);
});
