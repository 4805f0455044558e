import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startCluster } from 'circlet/testing';
import { expect, it, onTestFinished } from 'vitest';

const HERE = import.meta.dirname;

it('the shop demo prints what the README shows', async () => {
  const { stdout } = await promisify(execFile)('npm', ['run', '--silent', 'example:shop'], {
    cwd: join(HERE, '../..'),
  });
  expect(readFileSync(join(HERE, 'README.md'), 'utf8')).toContain(`\`\`\`text\n${stdout}\`\`\``);
});

it('the shop server logs a customer in over HTTP', async () => {
  await using cluster = await startCluster();
  const env = { ...process.env, CIRCLET_URL: cluster.url, PORT: '0' };
  const server = spawn(process.execPath, ['--conditions=circlet-source', join(HERE, 'server.ts')], { env });
  onTestFinished(() => void server.kill());
  const [url] = /http:\S+/.exec(String(await once(server.stdout, 'data'))) ?? [];
  const response = await fetch(`${url}/login/alice`, { method: 'POST' });
  expect(await response.json()).toEqual({ customer: 'alice' });
});
