import { describe, expect, it } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { parseQuery } from './parse/query.ts';

/** Returns a function that sends requests to an app in which `b/k` is `old`, as an ordinary and as an atomic key. */
async function start() {
  const { app } = testApp();
  const send = async (line: string, headers: Record<string, string> = {}, body?: string) => {
    const [method = '', path] = line.split(' ');
    const response = await app.request(`/v1/${path}`, { method, headers, ...(body && { body }) });
    return { status: response.status, text: await response.text() };
  };
  for (const kind of ['kv', 'atomic']) await send(`PUT ${kind}/b/k`, {}, 'old');
  return send;
}

const JSON_TYPE = { 'content-type': 'application/json' };
const bodyOf = (...operations: readonly object[]): string => JSON.stringify({ operations });

describe('spellings in a query', () => {
  it.each([
    ['values=True&reverse=TRUE&explain=true', { values: '1', reverse: '1', explain: '1' }],
    ['returnvalue=False&replace=0&single=false&sloppy=0', { sloppy: 'false' }],
    ['cursor=&limit=&timeout=&wait=&r=&values=', {}],
    ['prefix=True&start=0&end=&r=1', { prefix: 'True', start: '0', end: '', r: '1' }],
    ['key=a+b%2B&form=1', { key: 'a b+' }],
    ['form=&key=a+b', { key: 'a b' }],
    ['form=False&key=a%2Bb', { key: 'a+b' }],
  ])('the query %s means %j', (query, parameters) => {
    expect(parseQuery(query)).toEqual(parameters);
  });

  it.each([
    'kv/b?prefix=New+Y',
    'atomic/b?form=False&start=a+b',
    'watch/kv/b?key=a+form=1',
    'usage?bucket=a+b',
  ])('the bare plus in %s is refused', async (path) => {
    expect(JSON.parse((await (await start())(`GET ${path}`)).text)).toMatchObject({
      status: 400,
      reason: 'plus',
    });
  });

  it('the refusal of a switch without a value names the values', async () => {
    expect((await (await start())('PUT kv/b/k?replace')).text).toContain('replace must be 1 or 0.');
  });

  it.each(['siblings=json', 'siblings='])('a 300 is JSON with %s', async (query) => {
    const send = await start();
    await send('PUT kv/b/k', {}, 'new');
    expect(JSON.parse((await send(`GET kv/b/k?${query}`)).text).siblings).toHaveLength(2);
  });
});

describe('empty values', () => {
  it.each<[string, Record<string, string>, number]>([
    ['GET kv/b/k', { 'circlet-context': '', 'if-none-match': '' }, 200],
    ['PUT kv/b/k?returnvalue=True', { 'circlet-context': '' }, 300],
    ['PUT atomic/b/k', { 'circlet-retry': 'True', 'idempotency-key': 'a' }, 204],
    ['HEAD watch/kv/b?key=k&prefix=', {}, 200],
  ])('%s with %j gets %i', async (line, headers, status) => {
    expect((await (await start())(line, headers)).status).toBe(status);
  });

  it.each<[string, Record<string, string>]>([
    ['DELETE kv/b/k', { 'circlet-context': '' }],
    ['PUT kv/b/k', { 'circlet-context': '', 'if-match': '*' }],
    ['PUT kv/b/k?replace=1', { 'circlet-context': '' }],
    ['PUT atomic/b/k', { 'circlet-context': '' }],
    ['PUT atomic/b/k', { 'if-match': '' }],
    ['PUT atomic/b/k', { 'if-none-match': '' }],
    ['PUT atomic/b/k', { 'circlet-ttl': '' }],
    ['PUT atomic/b/k', { 'idempotency-key': '' }],
    ['DELETE atomic/b/k?returnvalue=', {}],
    ['GET kv/b/k?single=', {}],
    ['GET kv/b?reverse', {}],
    ['GET kv/b?cursor=None', {}],
    ['GET kv/b?cursor=null', {}],
    ['GET kv/b?limit=&limit=1', {}],
    ['HEAD watch/kv/b?key=', {}],
  ])('%s with %j is refused, and does not run without its guard', async (line, headers) => {
    const send = await start();
    expect((await send(line, headers)).status).toBe(400);
    for (const kind of ['kv', 'atomic']) expect((await send(`GET ${kind}/b/k`)).text).toBe('old');
  });

  it.each(['', null])(
    'a batch takes the context %j for none, unless that would remove values',
    async (context) => {
      const key = { bucket: 'b', key: 'k', context };
      const put = { op: 'put', ...key, valueBase64: '', meta: null, contentType: null };
      const body = bodyOf({ op: 'delete', ...key }, { ...put, replace: true }, put, { op: 'get', ...key });
      const { text } = await (await start())('POST batch', JSON_TYPE, body);
      expect(JSON.parse(text).results).toMatchObject([400, 400, 204, 300].map((status) => ({ status })));
    },
  );

  it('a PATCH takes a null path for the whole value, except to replace it', async () => {
    const send = await start();
    await send('PATCH atomic/b/n', JSON_TYPE, bodyOf({ op: 'increment', path: null }));
    const set = await send('PATCH atomic/b/n', JSON_TYPE, bodyOf({ op: 'set', path: null, value: 7 }));
    expect(set.status).toBe(400);
    expect((await send('GET atomic/b/n')).text).toBe('1');
  });
});
