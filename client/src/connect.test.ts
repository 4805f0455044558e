import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type ConnectOptions, connect, type RawPutOptions, type Transport } from './index.ts';

beforeEach(() => {
  vi.stubEnv('CIRCLET_URL', 'http://a.test, http://b.test');
  vi.stubEnv('CIRCLET_TOKEN', 'of-variable');
  vi.stubEnv('CIRCLET_TOKEN_FILE', undefined);
});
afterEach(() => void vi.unstubAllEnvs());

async function requestOf(options: Partial<ConnectOptions>, put?: RawPutOptions) {
  const send = vi
    .fn<Transport['send']>()
    .mockResolvedValue({ status: 204, headers: { 'circlet-trace-id': 't' }, body: new Uint8Array(0) });
  await connect({ ...options, transport: { send } }).raw.put('b', 'k', '', put);
  return send.mock.lastCall?.[0];
}

it('a client without a url takes it and the token from the environment', async () => {
  expect(await requestOf({})).toMatchObject({
    base: expect.stringMatching(/^http:..[ab]\.test$/),
    headers: { authorization: 'Bearer of-variable' },
  });
  using folder = mkdtempDisposableSync(join(tmpdir(), 'circlet-token-'));
  writeFileSync(join(folder.path, 'token'), 'of-file\n');
  vi.stubEnv('CIRCLET_TOKEN_FILE', join(folder.path, 'token'));
  expect((await requestOf({}))?.headers['authorization']).toBe('Bearer of-file');
});

it("a client with a url does not send it the environment's token", async () => {
  expect((await requestOf({ url: 'http://c.test' }))?.headers).not.toHaveProperty('authorization');
});

it('a fraction of a second rounds up, and never to the 0 that means no expiry', async () => {
  expect((await requestOf({}, { ttlSeconds: 0.001 }))?.headers['circlet-ttl']).toBe('1');
  await expect(requestOf({}, { ttlSeconds: -0.5 })).rejects.toMatchObject({ code: 'invalid_parameter' });
});
