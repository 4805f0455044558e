import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const SIGNALS = new URL('./signals.ts', import.meta.url).href;

it.each([
  ['waits for a promise that nothing will settle', 'void new Promise(() => {})', 1],
  ['is stopping, and its stop can never finish', 'stopOnSignal(() => new Promise(() => {}), 60_000)()', 1],
  ['has stopped', 'stopOnSignal(async () => {}, 60_000)()', 0],
])('the exit code of a server that %s is $2', (_, work, code) => {
  const script = `import { failWhenIdle, stopOnSignal } from '${SIGNALS}'; failWhenIdle('pod'); ${work}`;
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], {
    encoding: 'utf8',
  });
  expect(status).toEqual(code);
  expect(stderr.includes('pod: ended unexpectedly')).toEqual(code === 1);
});
