import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';

const FILES = {
  'vitest.config.mjs': `export default { test: {
    name: 'unit', globals: true, reporters: ['default', ${JSON.stringify(join(import.meta.dirname, 'failure-reporter.ts'))}],
  } };`,
  'import.test.js': "throw new Error('no module');",
  'run.test.js': `it('passes', () => void Promise.reject(new Error('no handler')));
    it('fails', () => { throw new Error('two\\nlines'); });
    describe('suite', () => { afterAll(() => { throw new Error('no hook'); }); it('passes', () => {}); });`,
};

it('the output of failed tests ends with the place and the error of each failure', () => {
  const cwd = temporaryFolder();
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);
  const PATH = [join(import.meta.dirname, '../../node_modules/.bin'), process.env['PATH']].join(delimiter);
  const script = join(import.meta.dirname, '../scripts/test.ts');
  const { status, stderr } = spawnSync(process.execPath, [script], { cwd, env: { PATH }, encoding: 'utf8' });
  expect(status).toBe(1);
  expect(stderr.trimEnd().split('\n').slice(-5).toSorted()).toEqual([
    'FAILED: import.test.js:1: no module',
    'FAILED: outside any test: no handler',
    'FAILED: run.test.js:2 > fails: two lines',
    'FAILED: run.test.js:3 > suite: no hook',
    'FAILED: the tests of unit, isolated, smoke',
  ]);
});
