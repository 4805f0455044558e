import type { TraceSpan } from '@circlet/shared/api/dev.ts';
import { Fragment, type VNode } from 'preact';
import { formatDuration } from '../ui/format.ts';
import { nodeColor } from '../ui/node-color.ts';
import { Badge, NodeName } from '../ui/parts.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { absentNodesOf, reasonOf, type Row, rowsOf, ticksOf } from './layout.ts';

interface Axis {
  readonly startMs: number;
  readonly ticks: readonly number[];
  /** Converts a duration to a share of the axis, for CSS. */
  readonly share: (ms: number) => string;
}

const SHORTEST_AXIS_MS = 0.01;
/** Further right, a tick has no room for its label. */
const LABELLED_SHARE = 0.85;
const INDENT_MAX = 8;

const indentOf = (depth: number): string => `${Math.min(depth, INDENT_MAX)}em`;

/** The spans of one trace on a time axis. Each opens to show its attributes. */
export function Waterfall({ spans }: { readonly spans: readonly TraceSpan[] }): VNode {
  const startMs = Math.min(...spans.map((span) => span.startMs));
  const totalMs = Math.max(SHORTEST_AXIS_MS, ...spans.map((span) => span.endMs - startMs));
  const axis: Axis = { startMs, ticks: ticksOf(totalMs), share: (ms) => `${(100 * ms) / totalMs}%` };
  const rows = rowsOf(spans);
  const nodes = nodesOf(rows);
  return (
    <div class="waterfall">
      <p class="row muted waterfall-legend">
        <span>
          <span class="dot waterfall-coordinator" />
          coordinator
        </span>
        {[...new Set(nodes)]
          .flatMap((node) => node ?? [])
          .toSorted()
          .map((node) => (
            <NodeName key={node} name={node} />
          ))}
        <span>
          <span class="waterfall-event" /> event, such as “quorum met”
        </span>
      </p>
      <div class="waterfall-line waterfall-axis">
        <span>Span</span>
        <span class="waterfall-track" role="img" aria-label={`Time axis of ${formatDuration(totalMs)}`}>
          {axis.ticks.map((ms) => (
            <span key={ms} class="waterfall-tick" style={{ left: axis.share(ms) }}>
              {ms < totalMs * LABELLED_SHARE && formatDuration(ms)}
            </span>
          ))}
        </span>
        <span class="num">Duration</span>
      </div>
      {rows.map((row, i) => (
        <Fragment key={row.span.spanId}>
          <SpanLine row={row} node={nodes[i]} axis={axis} />
          {absentNodesOf(row.span).map(({ node, why }) => (
            <p key={node} class="waterfall-skipped" style={{ marginLeft: indentOf(row.depth + 2) }}>
              {node} <Badge tone="bad">{why}</Badge>
            </p>
          ))}
        </Fragment>
      ))}
    </div>
  );
}

/** Returns the node that ran each span, where the trace tells. A commit runs where its parent does. */
function nodesOf(rows: readonly Row[]): readonly (string | undefined)[] {
  const byDepth: (string | undefined)[] = [];
  return rows.map(({ span, depth }) => {
    // Only a server span names its own node. Other spans name the node that they call.
    const own = span.kind === 'server' ? span.attributes['circlet.node'] : undefined;
    const sender = span.attributes['circlet.sender'];
    return (byDepth[depth] = [own, sender].find((name) => typeof name === 'string') ?? byDepth[depth - 1]);
  });
}

function SpanLine({
  row: { span, depth },
  node,
  axis,
}: {
  readonly row: Row;
  readonly node: string | undefined;
  readonly axis: Axis;
}): VNode {
  const { name, startMs, endMs, events, error, isOpen } = span;
  const at = (ms: number): string => axis.share(ms - axis.startMs);
  const color = error !== undefined ? 'var(--bad)' : isOpen ? 'var(--warn)' : node && nodeColor(node);
  return (
    <details>
      <summary class="waterfall-line">
        <span class="waterfall-name" style={{ paddingLeft: indentOf(depth) }}>
          {name} {node && span.kind === 'server' && <span class="muted">on {node}</span>}{' '}
          {error !== undefined && <span class="badge bad">{error}</span>}
          {isOpen && <Badge tone="warn">{span.kind === 'client' ? 'no answer yet' : 'still running'}</Badge>}
        </span>
        <span class="waterfall-track">
          {axis.ticks.map((ms) => (
            <span key={ms} class="waterfall-tick" style={{ left: axis.share(ms) }} />
          ))}
          <span
            class="waterfall-bar waterfall-coordinator"
            style={{ left: at(startMs), width: axis.share(endMs - startMs), background: color }}
          />
          {events.map((event) => (
            <span
              key={event.atMs}
              class="waterfall-event"
              style={{ left: at(event.atMs) }}
              title={event.name}
            />
          ))}
        </span>
        <span class="num">{formatDuration(endMs - startMs)}</span>
      </summary>
      <SpanFacts span={span} traceStartMs={axis.startMs} />
    </details>
  );
}

function SpanFacts({
  span,
  traceStartMs,
}: {
  readonly span: TraceSpan;
  readonly traceStartMs: number;
}): VNode {
  const after = (ms: number): string => `after ${formatDuration(ms - traceStartMs)}`;
  const reason = reasonOf(span);
  const facts: readonly (readonly [string, string | VNode])[] = [
    ...(reason === undefined ? [] : [['why', reason] as const]),
    ['began', after(span.startMs)],
    ...span.events.map(({ name, atMs }) => [name, after(atMs)] as const),
    ...Object.entries(span.attributes).map(([name, value]) => {
      const text = Array.isArray(value) ? value.join(', ') : String(value);
      return [name, name === 'circlet.cause.trace_id' ? <TraceLink id={text} /> : text] as const;
    }),
  ];
  return (
    <dl class="waterfall-facts mono">
      {facts.map(([name, value], i) => (
        <div key={i}>
          <dt class="muted">{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
