import { once } from 'node:events';
import { request } from 'node:http';
import { CONSOLE_TRACE_PREFIX } from '@circlet/api/dev.ts';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Receiver, startReceiver } from './receiver.ts';
import { TraceStore } from './trace-store.ts';
import { searchTraces, traceDetail } from './trace-search.ts';

let store: TraceStore;
let receiver: Receiver;

beforeEach(async () => {
  store = new TraceStore(2);
  receiver = await startReceiver(store);
});

afterEach(() => receiver.close());

const trace = (id: string) => id.padStart(32, '0');
const at = (id: string) => id.padStart(16, '0');

const span = (traceId: string, spanId: string, more: object = {}) => ({
  traceId: trace(traceId),
  spanId: at(spanId),
  name: `span ${spanId}`,
  kind: 2,
  startTimeUnixNano: '1000000000',
  endTimeUnixNano: '1002500000',
  ...more,
});

const exportOf = (...spans: readonly object[]) => ({
  resourceSpans: [
    {
      resource: { attributes: [{ key: 'service.name', value: { stringValue: 'circlet-storage' } }] },
      scopeSpans: [{ spans }],
    },
  ],
});

async function post(body: string, path = '/v1/traces'): Promise<number> {
  const headers = { 'content-type': 'application/json' };
  const { status } = await fetch(receiver.endpoint + path, { method: 'POST', headers, body });
  return status;
}

describe('the trace receiver', () => {
  it('the receiver groups spans by trace and keeps only the most recent traces', async () => {
    const more = {
      parentSpanId: at('a'),
      attributes: [
        { key: 'n', value: { intValue: '3' } },
        { key: 'list', value: { arrayValue: { values: [{ stringValue: 'x' }, { boolValue: true }] } } },
      ],
      status: { code: 2, message: 'busy' },
    };
    expect(await post(JSON.stringify(exportOf(span('1', 'a'), span('1', 'b', more))))).toBe(200);
    expect(store.trace(trace('1'))).toMatchObject([
      { spanId: at('a'), service: 'circlet-storage', startMs: 1000, endMs: 1002.5, kind: 'server' },
      { parentSpanId: at('a'), attributes: { n: 3, list: ['x', true] }, error: 'busy' },
    ]);
    await post(JSON.stringify(exportOf(span('2', 'c'), span('3', 'd'))));
    expect(store.all().map(([first]) => first?.traceId)).toEqual([trace('3'), trace('2')]);
  });

  it.each([
    '',
    'not JSON',
    '{"resourceSpans": 7}',
    '[]',
    JSON.stringify(exportOf(span('"><meta http-equiv=refresh>', 'a'))),
    JSON.stringify(exportOf(span('1', 'a', { startTimeUnixNano: 'x' }))),
  ])('the receiver responds 400 to a body that is not a valid trace export: %j', async (body) => {
    expect(await post(body)).toBe(400);
    expect(store.all()).toEqual([]);
  });

  it('the receiver rejects a content type that a web page could send without a preflight', async () => {
    const body = JSON.stringify(exportOf(span('1', 'a')));
    expect((await fetch(`${receiver.endpoint}/v1/traces`, { method: 'POST', body })).status).toBe(404);
    expect(store.all()).toEqual([]);
  });

  it('the receiver responds 404 on other paths', async () => {
    expect(await post('{}', '/v1/logs')).toBe(404);
  });
});

describe('the search for traces', () => {
  const status = { attributes: [{ key: 'http.response.status_code', value: { intValue: 503 } }] };

  it.each([
    ['', ['1', '2']],
    [trace('2'), ['2']],
    ['50', ['1']],
    ['HINT ON', ['2']],
    ['nothing', []],
  ])('a search for %j matches ids, statuses and the names of spans', (query, ids) => {
    const hint = span('2', 'c', { parentSpanId: at('b'), name: 'hint on a for b' });
    store.take(exportOf(hint, span('2', 'b'), span('1', 'a', status)));
    expect(searchTraces(store, query).traces.map(({ id }) => id)).toEqual(ids.map(trace));
  });

  it("a search finds a trace by its bucket, and the console's own traces only on request", () => {
    const values = [{ stringValue: 'users' }, { stringValue: 'Carts' }];
    const attributes = [...status.attributes, { key: 'circlet.buckets', value: { arrayValue: { values } } }];
    const own = CONSOLE_TRACE_PREFIX.padEnd(32, '1');
    store.take(exportOf(span(own, 'b', { attributes }), span('1', 'a', { attributes })));
    const found = (query: string, withConsole = false) =>
      searchTraces(store, query, withConsole).traces.map(({ id }) => id);
    expect(found('carts 503')).toEqual([trace('1')]);
    expect(found('carts 204')).toEqual([]);
    expect(found('carts', true)).toEqual([trace('1'), own]);
  });

  it('a trace is summarised by its root span, and lists the traces that link to it', () => {
    const child = span('1', 'b', { parentSpanId: at('a'), status: { code: 2 } });
    const root = span('1', 'a', { ...status, parentSpanId: at('f') });
    store.take(exportOf(child, root, span('2', 'c', { links: [{ traceId: trace('1') }] })));
    expect(traceDetail(store, trace('1'))).toMatchObject({
      summary: { name: 'span a', status: 503, durationMs: 2.5, spans: 2, failedSpans: 1 },
      effects: [{ id: trace('2') }],
    });
  });
});

it('the receiver refuses spans that are sent under a foreign Host', async () => {
  const headers = { host: 'other.example', 'content-type': 'application/json' };
  const sent = request(`${receiver.endpoint}/v1/traces`, { method: 'POST', headers }).end('{}');
  const [response] = await once(sent, 'response');
  expect(response.resume().statusCode).toBe(403);
});
