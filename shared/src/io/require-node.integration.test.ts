import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const CHECK = new URL('../../bin/require-node.mjs', import.meta.url).href;

it.each([
  ['22.20.0', 1],
  ['24.6.9', 1],
  ['24.7.0', 0],
  ['24.10.0', 0],
  ['25.0.0', 0],
])('the version check on Node %s exits with code %i', (version, code) => {
  const program = `Object.defineProperty(process.versions, 'node', { value: '${version}' });
    (await import('${CHECK}')).requireNode();`;
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
  });
  expect(status).toBe(code);
  expect(stderr.includes(`needs Node 24.7 or later; this is ${version}`)).toBe(code === 1);
});
