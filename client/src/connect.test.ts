import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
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

it('the last token stays in use while its file is empty, and no error quotes the variable', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'circlet-token-'));
  const file = join(folder.path, 'secret');
  vi.stubEnv('CIRCLET_TOKEN_FILE', file);
  const send = vi
    .fn<Transport['send']>()
    .mockResolvedValue({ status: 204, headers: { 'circlet-trace-id': 't' }, body: new Uint8Array(0) });
  const { raw } = connect({ transport: { send }, retry: false });
  const failure = await raw.put('b', 'k', '').catch((error) => error);
  expect(failure).toMatchObject({ code: 'token_failed', cause: { code: 'ENOENT' } });
  expect(inspect(failure)).not.toContain('secret');
  writeFileSync(file, '');
  await expect(raw.put('b', 'k', '')).rejects.toMatchObject({ code: 'token_failed' });
  for (const content of ['old', '', 'new\n']) {
    writeFileSync(file, content);
    await raw.put('b', 'k', '');
  }
  expect(send.mock.calls.map(([{ headers }]) => headers['authorization'])).toEqual([
    'Bearer old',
    'Bearer old',
    'Bearer new',
  ]);
});

it("the client uses fetch and CIRCLET_TOKEN where loading Node's modules throws, as in Next.js middleware", async () => {
  vi.stubEnv('CIRCLET_TOKEN_FILE', '/run/token');
  using _ = vi.spyOn(process, 'getBuiltinModule').mockImplementation(() => {
    throw new Error('A Node.js API is used which is not supported in the Edge Runtime.');
  });
  using fetch = vi
    .spyOn(globalThis, 'fetch')
    .mockResolvedValue(new Response(null, { status: 204, headers: { 'circlet-trace-id': 't' } }));
  await connect().raw.put('b', 'k', '');
  expect(new Headers(fetch.mock.lastCall?.[1]?.headers).get('authorization')).toBe('Bearer of-variable');
});
