import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { newSecrets, parseSecrets } from '@circlet/shared/io/secrets.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { podOn } from '../testing/pod.ts';
import { RawClient } from '../testing/raw-client.ts';
import { serveApi } from './serve.ts';
import { NO_RECONCILERS } from './service/buckets/reconcile.ts';

const delay = Promise.withResolvers<void>();
vi.mock('./node/builtins.ts', async (original) => ({ ...(await original()), sleep: () => delay.promise }));

it('during its stop delay a coordinator answers on open connections, and tells their clients to leave', async () => {
  const pod = podOn(new MemoryBus());
  onTestFinished(() => pod.stop());
  const api = await serveApi({
    pod,
    secrets: parseSecrets(newSecrets(), 'secrets'),
    host: '127.0.0.1',
    port: 0,
    connectionsMax: 8,
    reconcilers: NO_RECONCILERS,
    log: () => undefined,
  });
  const ask = async (raw: RawClient) => {
    raw.send('GET /healthz/live HTTP/1.1\r\nHost: localhost\r\n\r\n');
    return (await raw.nextResponse()).headers['connection'];
  };
  const [busy, idle] = [await RawClient.open(api.port), await RawClient.open(api.port)];
  expect(await ask(busy)).toBe('keep-alive');
  expect(await ask(idle)).toBe('keep-alive');
  const closing = api.close(600_000, 10_000);
  expect(await ask(busy)).toBe('close');
  expect(await ask(await RawClient.open(api.port))).toBe('close');
  expect(idle.isClosed).toBe(false);
  delay.resolve();
  await Promise.all([closing, idle.closed()]);
});
