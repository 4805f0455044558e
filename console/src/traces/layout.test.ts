import type { TraceSpan } from '@circlet/shared/api/dev.ts';
import { expect, it } from 'vitest';
import { absentNodesOf, rowsOf, ticksOf, traceIdIn } from './layout.ts';

const span = (spanId: string, parentSpanId?: string) => ({ spanId, parentSpanId }) as TraceSpan;
const outline = (...spans: TraceSpan[]) => rowsOf(spans).map((row) => `${row.depth}${row.span.spanId}`);

it('a waterfall lists each span below its parent, and one with an unknown parent as a root', () => {
  const spans = [span('a', 'client'), span('b', 'a'), span('c', 'a'), span('d', 'b')];
  expect(outline(...spans)).toEqual(['0a', '1b', '2d', '1c']);
});

it('a waterfall shows spans that are their own ancestors once each', () => {
  expect(outline(span('a', 'b'), span('b', 'a'), span('c', 'c'))).toEqual(['0a', '1b', '0c']);
});

it('a span lists the nodes that were not asked, and those that were silent at the end', () => {
  const attributes = { 'circlet.skipped': ['a missing'], 'circlet.silent': ['b'] };
  expect(absentNodesOf({ ...span('a'), attributes })).toEqual([
    { node: 'a', why: 'not asked: not connected' },
    { node: 'b', why: 'silent when the request ended' },
  ]);
});

it('a time axis has at most five round ticks', () => {
  expect(ticksOf(7.3)).toEqual([0, 2, 4, 6]);
  expect(ticksOf(5_000)).toEqual([0, 1_000, 2_000, 3_000, 4_000]);
  expect(ticksOf(26)).toEqual([0, 10, 20]);
});

it('a trace id is recognised alone and in a traceparent header', () => {
  const id = '0af7651916cd43dd8448eb211c80319c';
  const texts = [` ${id.toUpperCase()} `, `00-${id}-b7ad6b7169203331-01`, id.slice(1)];
  expect(texts.map(traceIdIn)).toEqual([id, id, undefined]);
});
