import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { connect } from '@circlet/client/index.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';

async function urlIn(output: Readable) {
  for await (const line of createInterface(output)) {
    const [url] = /http:\/\/[\d.:]+/.exec(line) ?? [];
    if (url !== undefined) return url;
  }
  throw new Error('npm start ended without its banner');
}

async function npmStart(data: string) {
  const npm = spawn('npm', ['start', '--silent', '--', '--port', '0', '--data', data], {
    cwd: join(import.meta.dirname, '../..'),
    env: { ...process.env, CIRCLET_LOG_LEVEL: 'silent' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(npm, 'exit');
  const stop = async () => {
    npm.kill('SIGTERM');
    await exited;
  };
  onTestFinished(stop);
  return { client: connect({ url: await urlIn(npm.stdout), deadlineMs: 60_000 }), stop };
}

it('what the client writes to the cluster of `npm start` is there after a restart', async () => {
  const data = temporaryFolder();
  const first = await npmStart(data);
  await first.client.bucket('users').set('ada', { city: 'Zürich' });
  await first.client.atomic('visits').set('ada', 1);
  await first.stop();

  const { client } = await npmStart(data);
  expect(await client.bucket('users').get('ada')).toEqual({ city: 'Zürich' });
  expect(await client.atomic('visits').get('ada')).toBe(1);
});
