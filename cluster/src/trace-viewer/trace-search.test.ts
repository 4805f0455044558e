import { CONSOLE_TRACE_PREFIX, type TraceSpan } from '@circlet/shared/api/dev.ts';
import { expect, it } from 'vitest';
import { searchTraces, traceDetail } from './trace-search.ts';
import { TraceStore } from './trace-store.ts';

const span = (traceId: string, spanId: string, more: Partial<TraceSpan> = {}): TraceSpan => ({
  traceId,
  spanId,
  parentSpanId: undefined,
  name: `span ${spanId}`,
  kind: 'server',
  service: 'circlet',
  instance: '',
  startMs: 1_000,
  endMs: 1_002.5,
  attributes: {},
  events: [],
  links: [],
  error: undefined,
  ...more,
});

function storeOf(...spans: readonly TraceSpan[]) {
  const store = new TraceStore(2);
  for (const each of spans) store.add(each);
  return store;
}

const status = { attributes: { 'http.response.status_code': 503 } };

it('the store keeps only the most recent traces', () => {
  const store = storeOf(span('1', 'a'), span('2', 'b'), span('2', 'c'), span('3', 'd'));
  expect(store.all().map((spans) => spans.map(({ spanId }) => spanId))).toEqual([['d'], ['b', 'c']]);
});

it('the store keeps fewer traces if they are large, and only a part of a huge one', () => {
  const store = new TraceStore();
  for (let trace = 0; trace < 60; trace++) for (let i = 0; i < 1_100; i++) store.add(span(`${trace}`, 'a'));
  expect(store.all()).toHaveLength(50);
  expect(store.trace('59')).toHaveLength(1_000);
});

const failed = (id: string, code: string): TraceSpan =>
  span(id, id, { attributes: { ...status.attributes, 'circlet.trouble': 'failed', 'error.type': code } });

it('newer traces do not push out the latest three failures of each kind', () => {
  const store = new TraceStore(5);
  store.add(failed('t', 'timeout'));
  for (const id of ['a', 'b', 'c', 'd']) store.add(failed(id, 'quorum_unavailable'));
  for (let i = 0; i < 10; i++) store.add(span(`${i}`, 'a'));
  expect(store.all().map(([first]) => first?.traceId)).toEqual(['9', 'd', 'c', 'b', 't']);
});

it('a degraded response is marked, and found by that word', () => {
  const store = storeOf(span('1', 'a', status));
  store.add(span('2', 'b', { attributes: { ...status.attributes, 'circlet.degraded': true } }));
  expect(searchTraces(store, 'degraded').traces).toMatchObject([{ id: '2', isDegraded: true }]);
});

it('a trace has its open spans, and each only once after it has ended', () => {
  const store = storeOf(span('1', 'a'));
  store.open('b', () => span('1', 'b'));
  store.open('c', () => span('2', 'c'));
  expect(store.trace('1').map(({ isOpen }) => isOpen)).toEqual([undefined, true]);
  store.add(span('1', 'b'));
  expect(store.trace('1').map(({ isOpen }) => isOpen)).toEqual([undefined, undefined]);
});

it.each([
  ['', ['1', '2']],
  ['2', ['2']],
  ['50', ['1']],
  ['HINT ON', ['2']],
  ['nothing', []],
])('a search for %j matches ids, statuses and the names of spans', (query, ids) => {
  const hint = span('2', 'c', { parentSpanId: 'b', name: 'hint on a for b' });
  const store = storeOf(hint, span('2', 'b'), span('1', 'a', status));
  expect(searchTraces(store, query).traces.map(({ id }) => id)).toEqual(ids);
});

it("a search finds a trace by its bucket, and the console's own traces only on request", () => {
  const attributes = { ...status.attributes, 'circlet.buckets': ['users', 'Carts'] };
  const own = CONSOLE_TRACE_PREFIX.padEnd(32, '1');
  const store = storeOf(span(own, 'b', { attributes }), span('1', 'a', { attributes }));
  const found = (query: string, withConsole = false) =>
    searchTraces(store, query, withConsole).traces.map(({ id }) => id);
  expect(found('carts 503')).toEqual(['1']);
  expect(found('carts 204')).toEqual([]);
  expect(found('carts', true)).toEqual(['1', own]);
});

it('a trace is summarised by its root span, and lists the traces that link to it', () => {
  const child = span('1', 'b', { parentSpanId: 'a', error: 'busy' });
  const root = span('1', 'a', { ...status, parentSpanId: 'f' });
  expect(traceDetail(storeOf(child, root, span('2', 'c', { links: ['1'] })), '1')).toMatchObject({
    summary: { name: 'span a', status: 503, durationMs: 2.5, spans: 2, failedSpans: 1 },
    effects: [{ id: '2' }],
  });
});

it('a search finds each request of a trace, however many spans ended before it', () => {
  const request = (id: string, bucket: string, code: number) =>
    span('1', id, {
      attributes: {
        'http.request.method': 'POST',
        'http.response.status_code': code,
        'circlet.buckets': [bucket],
      },
    });
  const writes = Array.from({ length: 1_500 }, (_, i) =>
    span('1', `${i}`, { name: 'write', parentSpanId: 'dropped' }),
  );
  const store = storeOf(...writes, request('a', 'prices', 200), request('b', 'carts', 503));
  expect(searchTraces(store, 'prices 200').traces).toMatchObject([{ name: 'span a' }]);
  expect(searchTraces(store, 'carts 503').traces).toMatchObject([{ name: 'span b' }]);
  expect(searchTraces(store, 'carts 200').traces).toEqual([]);
});
