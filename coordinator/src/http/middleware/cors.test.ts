import { describe, expect, it } from 'vitest';
import { parseAccess } from '../../auth/access-file.ts';
import { Authenticator } from '../../auth/authenticator.ts';
import { testApp } from '../../../testing/app.ts';

const ORIGIN = 'https://app.example.org';
const corsOrigins = ['http://localhost:5173', ORIGIN];
const KEY = '/v1/kv/b/k';
const REQUESTED_HEADERS = 'authorization,circlet-context,circlet-meta-source,idempotency-key';

const preflight = (origin: string) => ({
  method: 'OPTIONS',
  headers: {
    origin,
    'access-control-request-method': 'PUT',
    'access-control-request-headers': REQUESTED_HEADERS,
  },
});
const corsHeaders = ({ headers }: Response) =>
  Object.fromEntries([...headers].filter(([name]) => name.startsWith('access-control-')));

function authenticatedApp() {
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => 0 });
  authenticator.adopt(parseAccess('{"tokens": []}'));
  return testApp({ corsOrigins, authenticator }).app;
}

it('without --cors-origins, a preflight gets 405 and no response has CORS headers', async () => {
  const { app } = testApp();
  const refused = await app.request(KEY, preflight(ORIGIN));
  const read = await app.request(KEY, { headers: { origin: ORIGIN } });
  expect(refused.status).toBe(405);
  expect(corsHeaders(refused)).toEqual({});
  expect(corsHeaders(read)).toEqual({});
});

describe('with --cors-origins', () => {
  it('the preflight of a listed origin needs no token and allows the headers it asks for', async () => {
    const response = await authenticatedApp().request(KEY, preflight(ORIGIN));
    expect(response.status).toBe(204);
    expect(corsHeaders(response)).toMatchObject({
      'access-control-allow-origin': ORIGIN,
      'access-control-allow-methods': 'GET,HEAD,PUT,DELETE',
      'access-control-allow-headers': REQUESTED_HEADERS,
    });
  });

  it('a request from a listed origin still needs a token, and the page can read the 401', async () => {
    const response = await authenticatedApp().request(KEY, { headers: { origin: ORIGIN } });
    expect(response.status).toBe(401);
    expect(response.headers.get('access-control-allow-origin')).toEqual(ORIGIN);
  });

  it('a listed origin can read the context, the tag and the metadata', async () => {
    const { app } = testApp({ corsOrigins });
    await app.request(KEY, { method: 'PUT', body: 'v', headers: { 'circlet-meta-source': 'web' } });
    const { headers } = await app.request(KEY, { headers: { origin: ORIGIN } });
    expect(Object.fromEntries(headers)).toMatchObject({
      'access-control-expose-headers': '*',
      'circlet-context': expect.any(String),
      'circlet-meta-source': 'web',
      'content-length': '1',
      vary: 'Origin',
    });
  });

  it.each(['http://app.example.org', `${ORIGIN}:8443`, `${ORIGIN}.example.com`, 'null'])(
    'the unlisted origin %s gets no CORS headers, and 403 for its preflight',
    async (origin) => {
      const { app } = testApp({ corsOrigins });
      const refused = await app.request(KEY, preflight(origin));
      expect(await refused.json()).toMatchObject({ status: 403, reason: 'origin' });
      const read = await app.request(KEY, { headers: { origin } });
      expect(corsHeaders(refused)).toEqual({});
      expect(corsHeaders(read)).toEqual({});
    },
  );

  it('with --cors-origins, responses have Vary: Origin even if the request has no Origin', async () => {
    const { app } = testApp({ corsOrigins });
    const varies = [];
    for (const body of ['one', 'sibling']) {
      await app.request(KEY, { method: 'PUT', body });
      varies.push((await app.request(KEY)).headers.get('vary'));
    }
    expect(varies).toEqual(['Origin', 'Accept, Origin']);
  });
});
