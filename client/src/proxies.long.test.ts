import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { changesIn, openStream } from '@circlet/coordinator/testing/event-stream.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';
import { newBucket } from '../testing/helpers.ts';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { connect } from './index.ts';

const cluster = await clusterForFile();

const TEMPORARY = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
  (name) => `${name}_temp_path ${name};`,
);

const PROXIES = {
  nginx: {
    args: ['-p', '.', '-c', 'config', '-e', 'stderr'],
    config: (port: number) => `daemon off; master_process off; pid nginx.pid; events {}
      http { access_log off; ${TEMPORARY.join(' ')} gzip on; gzip_types application/json text/event-stream;
        server { listen 127.0.0.1:${port}; location / { proxy_pass ${cluster.url}; } } }`,
    // nginx ignores no-transform, and marks the ETag as weak.
    encoding: 'gzip',
  },
  caddy: {
    args: ['run', '--adapter', 'caddyfile', '--config', 'config'],
    config: (port: number) =>
      `{\nadmin off\nauto_https off\n}\nhttp://127.0.0.1:${port} {\nbind 127.0.0.1\nencode gzip\nreverse_proxy ${cluster.url}\n}\n`,
    encoding: null,
  },
};

async function start(name: keyof typeof PROXIES): Promise<string> {
  const folder = temporaryFolder();
  const [port = 0] = await freePorts(1);
  writeFileSync(join(folder, 'config'), PROXIES[name].config(port));
  const proxy = spawn(findProgram(name) as string, PROXIES[name].args, {
    cwd: folder,
    env: { HOME: folder },
    stdio: 'ignore',
  });
  const ended = once(proxy, 'close');
  onTestFinished(async () => {
    proxy.kill('SIGKILL');
    await ended;
  });
  const url = `http://127.0.0.1:${port}`;
  await expect.poll(async () => (await fetch(`${url}/healthz/ready`)).status, { timeout: 30_000 }).toBe(200);
  return url;
}

for (const name of ['nginx', 'caddy'] as const)
  it.skipIf(findProgram(name) === undefined)(`conditional writes work behind ${name} with gzip`, async () => {
    const url = await start(name);
    const [circlet, bucket, value] = [connect({ url, fetch }), newBucket(), { text: 'x'.repeat(2_000) }];
    const keys = circlet.atomic<object>(bucket);
    await keys.set('k', value);
    await circlet.bucket(bucket).set('k', value);
    expect(await keys.compareAndSet('k', await keys.getEntry('k'), value)).toBeDefined();
    await keys.update('k', (old) => ({ ...old, updated: true }), { attempts: 1 });

    const { etag, context } = await circlet.raw.get(bucket, 'k');
    await circlet.raw.put(bucket, 'k', '1', { ifMatch: etag, context });

    const address = `${url}/v1/atomic/${bucket}/k`;
    const read = await fetch(address);
    expect(read.headers.get('content-encoding')).toEqual(PROXIES[name].encoding);
    expect(await read.json()).toEqual({ ...value, updated: true });
    const headers = { 'if-match': read.headers.get('circlet-etag') ?? '' };
    expect((await fetch(address, { method: 'PUT', headers, body: '1' })).status).toBe(204);
  });

for (const name of ['nginx', 'caddy'] as const)
  it.skipIf(findProgram(name) === undefined)(
    `a watch delivers each change behind ${name} with gzip`,
    async () => {
      const [url, bucket] = [await start(name), newBucket()];
      const stream = await openStream(`${url}/v1/watch/atomic/${bucket}`);
      expect(stream.response.headers.get('content-encoding')).toBe(PROXIES[name].encoding);
      for (const body of ['1', '2']) {
        await fetch(`${url}/v1/atomic/${bucket}/k`, { method: 'PUT', body });
        await expect.poll(() => changesIn(stream).at(-1), { timeout: 30_000 }).toBe(`k=${body}`);
      }
      stream.close();
    },
  );
