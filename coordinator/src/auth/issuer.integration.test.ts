import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { serveHttp } from '../server/server.ts';
import { parseAccess } from './access-file.ts';
import { Authenticator } from './authenticator.ts';
import { Oidc, type OidcOptions } from './issuer.ts';
import { mockProvider, signed, signingKey } from '../../testing/oidc-provider.ts';

const [KEY, NEW_KEY] = await Promise.all([signingKey('old'), signingKey('new')]);
const guid = (n: number) => `${n}`.padStart(8, '0') + '-1111-4222-8333-444455556666';
const ACCOUNT = 'system:serviceaccount:shop:cart';
const ROLES = ['analysts', 'Data Analysts', 'read:carts', 'Carts.Read', guid(199), ACCOUNT, 'shop'];
/** The status of an authorized read, because nothing is stored. */
const ADMITTED = 404;

afterEach(() => void vi.restoreAllMocks());

/** Serves the API on a socket, so that the limit on header size applies. */
async function coordinator(options: Partial<OidcOptions> & { readonly issuer: string }) {
  const events: LogEvent[] = [];
  const log = (logEvent: LogEvent) => void events.push(logEvent);
  const issuer = new Oidc({ audience: 'circlet', rolesClaim: 'groups', fetchGapMs: 0, log, ...options });
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => Date.now(), issuer });
  const roles = ROLES.map((name) => ({ name, grants: [{ buckets: ['carts'], may: ['read'] }] }));
  authenticator.adopt(parseAccess(JSON.stringify({ tokens: [], roles })));
  const server = await serveHttp(testApp({ authenticator, log }).app, { host: '127.0.0.1', port: 0, log });
  onTestFinished(() => server.close(0));
  const request = (token: string, method = 'GET') =>
    fetch(`http://127.0.0.1:${server.port}/v1/kv/carts/1`, {
      method,
      headers: { authorization: `Bearer ${token}` },
    });
  return {
    notices: events,
    request,
    status: async (token: string, method?: string) => (await request(token, method)).status,
    logged: (event: string) => events.filter((each) => each.event === event).map(({ fields }) => fields),
  };
}

const analyst = (iss: string, key = KEY, claims = {}) =>
  signed(key, { iss, groups: ['analysts'], ...claims });
const travel = (ms: number) => vi.spyOn(Date, 'now').mockReturnValue(Date.now() + ms);

function aSecondLater<T>(act: () => T): T {
  travel(1_000);
  return act();
}

describe('tokens of real providers', () => {
  const keycloak = {
    aud: ['circlet', 'account'],
    realm_access: { roles: ['offline_access', 'analysts'] },
    resource_access: { 'shop.web': { roles: ['analysts'] }, account: { roles: ['view-profile'] } },
  };
  const auth0 = { sub: 'auth0|5f7c', permissions: ['read:carts'], 'https://example.org/roles': ['analysts'] };
  const kubernetes = { sub: ACCOUNT, aud: ['circlet'], 'kubernetes.io': { namespace: 'shop' } };

  it.each([
    ['Keycloak', 'realm_access.roles', '/realms/shop', keycloak],
    ['Keycloak', 'resource_access.shop.web.roles', '/realms/shop', keycloak],
    ['Auth0', 'permissions', '/', auth0],
    ['Auth0', 'https://example.org/roles', '/', auth0],
    ['Auth0', 'scope', '/', { scope: 'openid read:carts' }],
    ['Entra', 'groups', '/tenant/v2.0', { groups: Array.from({ length: 200 }, (_, i) => guid(i)) }],
    ['Entra', 'scp', '/tenant/v2.0', { scp: 'User.Read Carts.Read' }],
    ['Entra', 'roles', '/tenant/v2.0', { roles: 'Data Analysts' }],
    ['Kubernetes', 'sub', '', kubernetes],
    ['Kubernetes', 'kubernetes.io.namespace', '', kubernetes],
  ])('a token of %s gets the rights of the roles in %s', async (_, rolesClaim, path, claims) => {
    const { issuer } = await mockProvider(KEY, path);
    const { status } = await coordinator({ issuer, rolesClaim });
    const token = await signed(KEY, { iss: issuer, ...claims });
    expect(await status(token)).toEqual(ADMITTED);
    expect(await status(token, 'DELETE')).toBe(403);
  });

  it('a claim whose name contains dots takes precedence over the nested path', async () => {
    const { issuer } = await mockProvider(KEY);
    const { status } = await coordinator({ issuer, rolesClaim: 'a.b' });
    expect(await status(await signed(KEY, { iss: issuer, a: { b: ['analysts'] }, 'a.b': [] }))).toBe(403);
  });

  it.each([
    ['/', ''],
    ['', '/'],
  ])('an issuer that ends in "%s" may be configured with "%s"', async (published, configured) => {
    const { origin, issuer } = await mockProvider(KEY, published);
    const { status } = await coordinator({ issuer: origin + configured });
    expect(await status(await analyst(issuer))).toBe(ADMITTED);
  });

  it('a discovery document cannot name another issuer, and both names are logged', async () => {
    const provider = await mockProvider(KEY);
    provider.issuer = `${provider.origin}/other`;
    const { status, logged } = await coordinator({ issuer: provider.origin });
    expect(await status(await analyst(provider.issuer))).toBe(401);
    expect(logged('issuer_mismatch')).toEqual([{ configured: provider.origin, published: provider.issuer }]);
  });

  it('a provider whose discovery needs credentials works with the URL of its keys', async () => {
    const provider = await mockProvider(KEY);
    const { issuer, origin } = provider;
    provider.override = (path) => (path === '/keys' ? undefined : { status: 401 });
    const token = await analyst(issuer);
    const without = await coordinator({ issuer });
    expect(await without.status(token)).toBe(503);
    expect(without.logged('issuer_unreachable')).toEqual([
      { reason: expect.stringContaining('--oidc-jwks') },
    ]);
    expect(await (await coordinator({ issuer, jwks: `${origin}/keys` })).status(token)).toBe(ADMITTED);
  });

  it('keys in a file need no provider, and the file is read again for a new key', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'circlet-jwks-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const jwks = join(directory, 'jwks.json');
    const { issuer, requests } = await mockProvider(KEY);
    const { status } = await coordinator({ issuer, jwks });
    for (const key of [KEY, NEW_KEY]) {
      writeFileSync(jwks, JSON.stringify({ keys: [key.jwk] }));
      expect(await status(await analyst(issuer, key))).toBe(ADMITTED);
    }
    expect(requests).toEqual([]);
  });

  it('a key set without an end is refused, and the log names the limit', async () => {
    const { issuer } = await mockProvider(KEY);
    const { status, logged } = await coordinator({ issuer, jwks: '/dev/zero' });
    expect(await status(await analyst(issuer))).toBe(503);
    expect(logged('issuer_unreachable')).toContainEqual({
      reason: '/dev/zero is unusable: it is larger than 4 MiB',
    });
  });
});

describe('refused tokens', () => {
  const now = Math.floor(Date.now() / 1000);
  const forger = { ...NEW_KEY, jwk: KEY.jwk };

  it.each([
    ['iss', 'mismatch', 401, NEW_KEY, { iss: 'theirs' }],
    ['aud', 'mismatch', 401, KEY, { aud: 'theirs' }],
    ['exp', 'expired', 401, KEY, { exp: now - 3_600 }],
    ['exp', 'missing', 401, KEY, { exp: undefined }],
    ['nbf', 'not_yet_valid', 401, KEY, { nbf: now + 3_000 }],
    ['sub', 'missing', 401, KEY, { sub: undefined }],
    ['kid', 'unknown_key', 401, NEW_KEY, {}],
    ['signature', 'mismatch', 401, forger, {}],
    ['groups', 'missing', 403, KEY, { groups: undefined }],
    ['groups', 'no_known_role', 403, KEY, { groups: ['theirs'] }],
    ['groups', 'distributed', 403, KEY, { groups: undefined, _claim_names: { groups: 'src1' } }],
  ])(
    'a refused token is logged with claim %s and reason %s, and none of its content',
    async (claim, reason, code, key, claims) => {
      const { issuer } = await mockProvider(KEY);
      const { status, logged, notices: events } = await coordinator({ issuer });
      const token = await analyst(issuer, key, claims);
      expect(await status(token)).toBe(code);
      const expected = { iss: issuer, aud: 'circlet' }[claim];
      expect(logged('token_refused')).toEqual([{ claim, reason, expected }]);
      for (const secret of [...token.split('.'), 'theirs', '"ann"'])
        expect(JSON.stringify(events)).not.toContain(secret);
    },
  );

  it.each(['none', 'HS256'])('a token with the algorithm %s gets 401', async (alg) => {
    const { issuer } = await mockProvider(KEY);
    const { status, logged } = await coordinator({ issuer });
    const head = Buffer.from(JSON.stringify({ alg, kid: 'old' })).toString('base64url');
    expect(await status((await analyst(issuer)).replace(/^[^.]+/, head))).toBe(401);
    expect(logged('token_refused')).toEqual([{ claim: 'alg', reason: 'unsupported' }]);
  });

  it('a malformed JWT causes no request to the provider', async () => {
    const { issuer, requests } = await mockProvider(KEY);
    const { status, logged } = await coordinator({ issuer });
    expect(await status('a.b.c')).toBe(401);
    expect(logged('token_refused')).toEqual([{ claim: 'token', reason: 'malformed' }]);
    expect(requests).toEqual([]);
  });
});

describe("the provider's keys", () => {
  it.each([
    ['is down', { status: 503 }],
    ['responds with a web page', { status: 200, body: '<html>' }],
  ])(
    'requests get 503 while a provider that was never reached %s, and succeed when it is back',
    async (_, response) => {
      const provider = await mockProvider(KEY);
      provider.override = () => response;
      const { request, status, logged } = await coordinator({ issuer: provider.issuer });
      const token = await analyst(provider.issuer);
      const [read, write] = [await request(token), await request(token, 'DELETE')];
      expect(read.status).toBe(503);
      expect(read.headers.get('retry-after')).toBe('2');
      expect(await read.json()).not.toHaveProperty('outcome');
      expect(await write.json()).toMatchObject({ code: 'issuer_unavailable', outcome: 'none' });
      expect(logged('issuer_unreachable')).toHaveLength(2);
      provider.override = () => undefined;
      expect(await status(token)).toBe(ADMITTED);
    },
  );

  it('a new key works right after a fetch, and waiting requests share the next fetch', async () => {
    const provider = await mockProvider(KEY);
    const { status } = await coordinator({ issuer: provider.issuer, fetchGapMs: 300 });
    const token = await analyst(provider.issuer, NEW_KEY);
    expect(await status(await analyst(provider.issuer))).toBe(ADMITTED);
    provider.keys = [KEY, NEW_KEY];
    const statuses = await Promise.all(Array.from({ length: 20 }, () => status(token)));
    expect(new Set(statuses)).toEqual(new Set([ADMITTED]));
    expect(provider.requests.filter((path) => path === '/keys')).toHaveLength(2);
  });

  it('a provider that is down is not contacted again for each token', async () => {
    const provider = await mockProvider(KEY);
    provider.override = () => ({ status: 503 });
    const { status } = await coordinator({ issuer: provider.issuer, fetchGapMs: 600_000 });
    const token = await analyst(provider.issuer);
    for (let i = 0; i < 20; i++) expect(await status(token)).toBe(503);
    expect(provider.requests).toHaveLength(1);
  });

  it('cached keys work for a day while the provider is down, and an unknown key gets 503', async () => {
    const provider = await mockProvider(KEY);
    const { issuer } = provider;
    const { status } = await coordinator({ issuer });
    expect(await status(await analyst(issuer))).toBe(ADMITTED);
    provider.override = () => ({ status: 503 });
    travel(23 * 3_600_000);
    expect(await status(await analyst(issuer))).toBe(ADMITTED);
    expect(await status(await analyst(issuer, NEW_KEY))).toBe(503);
    travel(2 * 3_600_000);
    expect(await status(await analyst(issuer))).toBe(503);
  });

  it('a withdrawn key stops working within minutes', async () => {
    const provider = await mockProvider(KEY);
    const { status } = await coordinator({ issuer: provider.issuer });
    const token = await analyst(provider.issuer);
    expect(await status(token)).toBe(ADMITTED);
    provider.keys = [];
    travel(6 * 60_000);
    await expect.poll(() => aSecondLater(() => status(token))).toBe(401);
  });

  it('a hanging provider stalls no valid token, and its late answer still withdraws a key', async () => {
    const provider = await mockProvider(KEY);
    const { status, logged } = await coordinator({ issuer: provider.issuer });
    const token = await analyst(provider.issuer);
    expect(await status(token)).toBe(ADMITTED);
    const gate = Promise.withResolvers<void>();
    provider.gate = gate.promise;
    provider.keys = [];
    travel(6 * 60_000);
    expect(await status(token)).toBe(ADMITTED);
    expect(logged('issuer_unreachable')).toEqual([]);
    gate.resolve();
    await expect.poll(() => aSecondLater(() => status(token))).toBe(401);
  });
});
