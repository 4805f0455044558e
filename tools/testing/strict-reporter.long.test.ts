import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it.each([
  { CI: 'true', title: 'power cut', says: 'CI allows no skipped test' },
  { CI: '', title: 'power cut', says: 'no test ran' },
  { CI: '', title: 'no test has this title', says: 'no test ran' },
  { CI: '', title: 'power cut|in a cycle', says: undefined },
  { CI: 'true', title: 'in a cycle', says: undefined },
])(
  'without strace, the failure of the tests matching $title with CI=$CI is: $says',
  ({ CI, title, says }) => {
    const args = [
      'node_modules/vitest/vitest.mjs',
      'run',
      'storage/src/engines/durable/power-cut.integration.test.ts',
      'tools/scripts/imports.test.ts',
      '-t',
      title,
    ];
    const run = spawnSync(process.execPath, args, {
      cwd: join(import.meta.dirname, '../..'),
      env: { CI, PATH: '/nonexistent' },
      encoding: 'utf8',
    });
    expect(run.status).toEqual(says === undefined ? 0 : 1);
    expect(run.stderr.includes(`FAILED, as ${says ?? ''}`)).toEqual(says !== undefined);
  },
);
