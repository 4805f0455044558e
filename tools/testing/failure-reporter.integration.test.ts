import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';

const pathOf = (file: string) => JSON.stringify(join(import.meta.dirname, file));

const FILES = {
  'vitest.config.mjs': `export default { test: {
    name: 'unit', globals: true, reporters: ['default', ${pathOf('failure-reporter.ts')}],
    setupFiles: [${pathOf('../../cluster/testing/explain-crashes.ts')}],
  } };`,
  'crash.test.js': `import { Child } from ${pathOf('../../cluster/src/child.ts')};
    const spec = { name: 'storage-0', command: 'sh', args: ['-c', 'echo last words; exit 3'], env: {}, logFile: 'log' };
    it('passes', () => new Child(spec, () => {}).exited);
    it('fails', () => { throw new Error('refused'); });`,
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
  expect(stderr.trimEnd().split('\n').slice(-7).toSorted()).toEqual([
    'FAILED: crash.test.js > fails: storage-0 ended with code 3: last words',
    'FAILED: crash.test.js:4 > fails: refused',
    'FAILED: import.test.js:1: no module',
    'FAILED: outside any test: no handler',
    'FAILED: run.test.js:2 > fails: two lines',
    'FAILED: run.test.js:3 > suite: no hook',
    'FAILED: the tests of unit, isolated, smoke',
  ]);
});
