import { hash } from 'node:crypto';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { describe, expect, it } from 'vitest';
import { type TestApp, testApp } from '../../testing/app.ts';
import { type Access, AccessError, parseAccess, watchAccess } from './access-file.ts';
import { RateLimiter } from './rate-limit.ts';
import { Authenticator } from './authenticator.ts';
import { Principal } from './principal.ts';

const sha256 = (text: string) => hash('sha256', text, 'hex');

const ACCESS = {
  tokens: [
    { name: 'reader', sha256: sha256('r'), grants: [{ buckets: ['carts'], may: ['read'] }] },
    { name: 'writer', sha256: sha256('w'), grants: [{ buckets: ['carts', 'user-*'], may: ['write'] }] },
    { name: 'lister', sha256: sha256('l'), grants: [{ buckets: ['carts'], may: ['list'] }] },
    { name: 'owner', sha256: sha256('o'), grants: [{ buckets: ['carts'], may: ['read', 'write', 'admin'] }] },
    {
      name: 'slow',
      sha256: sha256('s'),
      grants: [{ buckets: ['*'], may: ['read'] }],
      requestsPerSecond: 2,
    },
  ],
  roles: [{ name: 'analysts', grants: [{ buckets: ['carts'], may: ['read'] }] }],
};
const access = (): Access => parseAccess(JSON.stringify(ACCESS));

describe('grants', () => {
  const principal = new Principal('p', [
    { buckets: ['carts', 'user-*'], may: ['read'] },
    { buckets: ['logs'], may: ['write'] },
  ]);

  it.each([
    ['read', 'carts', true],
    ['read', 'carts2', false],
    ['read', 'user-', true],
    ['read', 'user-1', true],
    ['read', 'user', false],
    ['read', 'logs', false],
    ['write', 'logs', true],
    ['write', 'carts', false],
    ['admin', 'logs', false],
  ] as const)("a principal's right to %s the bucket %s is %s", (right, bucket, may) => {
    expect(principal.may(right, bucket)).toBe(may);
  });
});

describe('access file', () => {
  it.each([
    ['nothing', 'not JSON'],
    ['{"tokens": [{"name": "a"}]}', 'tokens.0.sha256'],
    ['{"tokens": [], "users": []}', 'users'],
    ['{}', 'tokens'],
    [JSON.stringify({ tokens: [ACCESS.tokens[0], { ...ACCESS.tokens[0], name: 'same' }] }), 'another'],
    [JSON.stringify({ tokens: [{ ...ACCESS.tokens[0], name: 'jwt:ann' }] }), 'jwt:'],
    [JSON.stringify({ ...ACCESS, tokens: [ACCESS.tokens[0], ACCESS.tokens[0]] }), 'twice'],
  ])('parseAccess rejects the file %s', (text, why) => {
    expect(() => parseAccess(text)).toThrow(AccessError);
    expect(() => parseAccess(text)).toThrow(why);
  });

  it('a coordinator starts on an access file with a repeated field, and warns with its place', () => {
    const path = join(temporaryFolder(), 'access.json');
    writeFileSync(path, '{"tokens": [],\n"tokens": []}');
    const seen: unknown[] = [];
    watchAccess(
      path,
      (event) => seen.push(event),
      () => seen.push('adopted'),
    ).close();
    expect(seen).toMatchObject([
      { event: 'setting_ignored', fields: { why: expect.stringContaining('line 2') } },
      'adopted',
    ]);
  });

  it('the access file is reloaded when it changes, and an invalid version is ignored, and the log names the tokens that changed', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'circlet-access-'));
    const path = join(directory, 'access.json');
    writeFileSync(path, JSON.stringify(ACCESS));
    const seen: number[] = [];
    const log: LogEvent[] = [];
    const watch = watchAccess(
      path,
      (event) => log.push(event),
      ({ tokens }) => seen.push(tokens.size),
    );
    const until = async (holds: () => boolean) => {
      for (let i = 0; i < 200 && !holds(); i++) await new Promise((wake) => setTimeout(wake, 50));
      expect(holds()).toBe(true);
    };
    try {
      expect(seen).toEqual([5]);
      // Replace the file by a rename, like the update of a mounted Secret.
      const replace = (text: string) => {
        writeFileSync(`${path}.new`, text);
        renameSync(`${path}.new`, path);
      };
      replace('{');
      await until(() => log.length === 1);
      expect(log[0]?.event).toBe('access_file_unusable');
      expect(seen).toEqual([5]);
      const [, writer, lister, owner] = ACCESS.tokens;
      const rotated = { ...writer, sha256: sha256('w2') };
      replace(
        JSON.stringify({ tokens: [rotated, lister, owner, { ...owner, name: 'new', sha256: sha256('n') }] }),
      );
      await until(() => seen.length === 2);
      expect(seen).toEqual([5, 4]);
      expect(log[1]?.fields).toEqual({ added: 'new', removed: 'reader,slow', changed: 'writer' });
    } finally {
      watch.close();
      rmSync(directory, { recursive: true });
    }
  });
});

it("the rate limiter allows a burst of one second's requests, and returns the time to wait", () => {
  const limiter = new RateLimiter(2, 0);
  expect(limiter.take(0)).toBe(0);
  expect(limiter.take(0)).toBe(0);
  expect(limiter.take(0)).toBe(500);
  expect(limiter.take(250)).toBe(250);
  expect(limiter.take(500)).toBe(0);
  expect(limiter.take(500)).toBe(500);
  expect(limiter.take(99_000)).toBe(0);
  expect(limiter.take(99_000)).toBe(0);
  expect(limiter.take(99_000)).toBe(500);
});

function authenticatedApp(): TestApp {
  const clock = { ms: 0 };
  const authenticator = new Authenticator({ monotonicMs: () => clock.ms, wallClockMs: () => Date.now() });
  authenticator.adopt(access());
  return testApp({ authenticator });
}

async function statusOf(
  test: TestApp,
  token: string | undefined,
  line: string,
  body?: string,
): Promise<number> {
  const [method = '', path = ''] = line.split(' ');
  const response = await test.app.request(`http://localhost${path}`, {
    method,
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    ...(body === undefined ? {} : { body }),
  });
  return response.status;
}

describe('authentication and authorization', () => {
  it('a request without valid credentials gets 401, except for health and the OpenAPI document', async () => {
    const test = authenticatedApp();
    for (const line of ['GET /v1/kv/carts/1', 'PUT /v1/kv/carts/1', 'GET /v1/cluster', 'GET /v1/buckets'])
      for (const token of [undefined, 'x', 'r r']) {
        expect(line).toEqual(line);
        expect(token).toEqual(token);
        expect(await statusOf(test, token, line, line.startsWith('PUT') ? 'v' : undefined)).toBe(401);
      }
    const response = await test.app.request('http://localhost/v1/cluster');
    expect(response.headers.get('www-authenticate')).toBe('Bearer');
    expect(await statusOf(test, undefined, 'GET /healthz/live')).toBe(200);
    expect(await statusOf(test, undefined, 'GET /openapi.json')).toBe(200);
    expect(await statusOf(test, undefined, 'GET /nothing')).toBe(404);
  });

  it.each([
    ['w', 'PUT /v1/kv/carts/1', 204],
    ['w', 'PUT /v1/kv/user-7/1', 204],
    ['w', 'PUT /v1/kv/user-7/1?replace=1', 204],
    ['w', 'PUT /v1/kv/carts/1?returnvalue=1', 403],
    ['r', 'GET /v1/cluster', 200],
    ['r', 'GET /v1/cluster/nodes', 403],
    ['r', 'GET /v1/cluster/ring', 403],
    ['o', 'GET /v1/cluster/change', 403],
    ['o', 'GET /v1/cluster/traffic', 403],
    ['o', 'GET /v1/cluster/events', 403],
    ['o', 'GET /v1/cluster/processes', 403],
    ['x', 'GET /v1/access', 401],
    ['w', 'PUT /v1/kv/logs/1', 403],
    ['w', 'GET /v1/kv/carts/1', 403],
    ['w', 'DELETE /v1/kv/carts/1', 204],
    ['r', 'GET /v1/kv/carts/1', 404],
    ['r', 'GET /v1/kv/carts/1?explain=1', 403],
    ['o', 'GET /v1/kv/carts/1?explain=1', 404],
    ['r', 'GET /v1/kv/logs/1', 403],
    ['r', 'HEAD /v1/kv/logs/1', 403],
    ['r', 'PUT /v1/kv/carts/1', 403],
    ['r', 'DELETE /v1/kv/carts/1', 403],
    ['r', 'GET /v1/kv/carts', 403],
    ['r', 'GET /v1/cluster/locate/logs/1', 403],
    ['r', 'GET /v1/cluster/locate/carts/1', 200],
    ['r', 'GET /v1/buckets/logs', 403],
    ['r', 'GET /v1/buckets/carts', 200],
    ['r', 'PUT /v1/buckets/carts', 403],
    ['w', 'PATCH /v1/buckets/carts', 403],
    ['l', 'GET /v1/kv/carts', 200],
    ['l', 'GET /v1/kv/carts?values=1', 403],
    ['l', 'GET /v1/kv/carts/1', 403],
    ['r', 'GET /v1/kv/%63arts/1', 404],
    ['r', 'GET /v1/kv/carts%2F..%2Flogs/1', 403],
  ])('with token %s, %s gets %i', async (token, line, status) => {
    const body = line.startsWith('PUT /v1/kv') ? 'v' : line.startsWith('PUT') ? '{}' : undefined;
    expect(await statusOf(authenticatedApp(), token, line, body)).toBe(status);
  });

  it("GET /v1/access returns the caller's own name and grants, and nothing else", async () => {
    const response = await authenticatedApp().app.request('/v1/access', {
      headers: { authorization: 'Bearer w' },
    });
    expect(await response.json()).toEqual({
      name: 'writer',
      grants: [{ buckets: ['carts', 'user-*'], may: ['write'] }],
    });
  });

  it('each operation of a batch is authorized separately', async () => {
    const { app } = authenticatedApp();
    const operations = [
      { op: 'put', bucket: 'carts', key: 'a', valueBase64: 'dg==' },
      { op: 'put', bucket: 'logs', key: 'a', valueBase64: 'dg==' },
      { op: 'get', bucket: 'carts', key: 'a' },
    ];
    const response = await app.request('http://localhost/v1/batch', {
      method: 'POST',
      headers: { authorization: 'Bearer w', 'content-type': 'application/json' },
      body: JSON.stringify({ operations }),
    });
    const { results } = (await response.json()) as {
      readonly results: readonly { readonly status: number }[];
    };
    expect(results.map(({ status }) => status)).toEqual([204, 403, 403]);
  });

  it('a token over its rate limit gets 429, and other tokens are unaffected', async () => {
    const test = authenticatedApp();
    const responses = [1, 2, 3].map(() => statusOf(test, 's', 'GET /v1/kv/carts/1'));
    expect(await Promise.all(responses)).toEqual([404, 404, 429]);
    expect(await statusOf(test, 'r', 'GET /v1/kv/carts/1')).toBe(404);
  });

  it('the rate limit applies however the Bearer scheme is capitalized', async () => {
    const { app } = authenticatedApp();
    const responses = ['Bearer', 'bearer', 'BEARER', 'bEaReR'].map(
      async (scheme) =>
        await app.request('http://localhost/v1/kv/carts/1', { headers: { authorization: `${scheme} s` } }),
    );
    expect((await Promise.all(responses)).map(({ status }) => status)).toEqual([404, 404, 429, 429]);
  });

  it('a conditional write needs the read right', async () => {
    const { app } = authenticatedApp();
    for (const [kind, condition] of [
      ['kv', { 'if-match': '*', 'circlet-context': 'any' }],
      ['atomic', { 'if-none-match': '*' }],
    ] as const) {
      const headers = { authorization: 'Bearer w', ...condition };
      const response = await app.request(`/v1/${kind}/carts/1`, { method: 'PUT', headers, body: 'v' });
      expect(response.status).toBe(403);
    }
  });

  it('the same Idempotency-Key from two principals identifies two writes', async () => {
    const { app } = authenticatedApp();
    const put = (token: string, body: string) =>
      app.request('http://localhost/v1/kv/carts/1', {
        method: 'PUT',
        headers: { authorization: `Bearer ${token}`, 'idempotency-key': 'k' },
        body,
      });
    expect((await put('w', 'a')).status).toBe(204);
    expect((await put('o', 'b')).status).toBe(204);
  });
});

it('an expired token gets a 401 that says when it expired, and its successor works under the same name', () => {
  const expiresAt = '2030-01-01T00:00:00.000Z';
  let nowMs = Date.parse(expiresAt) - 1;
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => nowMs });
  authenticator.adopt(
    parseAccess(
      JSON.stringify({ tokens: [{ ...ACCESS.tokens[0], expiresAt, next: { sha256: sha256('n') } }] }),
    ),
  );
  expect(authenticator.authenticate('Bearer r')).toMatchObject({ name: 'reader' });
  nowMs++;
  const problem = { code: 'unauthorized', reason: 'expired', detail: expect.stringContaining(expiresAt) };
  expect(() => authenticator.authenticate('Bearer r')).toThrow(expect.objectContaining({ problem }));
  expect(authenticator.authenticate('Bearer n')).toMatchObject({ name: 'reader' });
  expect(authenticator.expiries).toEqual([{ kind: 'token', name: 'reader', atMs: nowMs }]);
});

it('/v1/access tells only an operator which access file is in force', async () => {
  const operator = { name: 'ops', sha256: sha256('a'), grants: [{ buckets: ['*'], may: ['admin'] }] };
  const text = JSON.stringify({ tokens: [operator, ACCESS.tokens[0]] });
  const path = join(temporaryFolder(), 'access.json');
  writeFileSync(path, text);
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => 0 });
  watchAccess(
    path,
    () => undefined,
    (each, hashOfFile) => authenticator.adopt(each, hashOfFile),
  ).close();
  const { app } = testApp({ authenticator });
  const accessOf = async (token: string) =>
    await (await app.request('/v1/access', { headers: { authorization: `Bearer ${token}` } })).json();
  expect(await accessOf('a')).toHaveProperty('fileSha256', sha256(text));
  expect(await accessOf('r')).not.toHaveProperty('fileSha256');
});
