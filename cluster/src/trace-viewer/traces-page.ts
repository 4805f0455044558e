import type { StoredSpan, TraceStore } from './trace-store.ts';

/**
 * Renders the recent traces as one page without scripts: a line per trace, which expands to a timeline of its
 * spans.
 */
export function tracesPage(store: TraceStore): string {
  const traces = store.all().map((spans) => traceHtml(store.trace(spans[0]?.traceId ?? '')));
  const none = '<p>Nothing yet: send a request, and load this page again.</p>';
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Circlet: traces</title>
<style>${STYLE}</style>
<h1>Last traces</h1>
<p>Newest first. Each response names its trace in <code>Circlet-Trace-Id</code>. Open a line to see its spans; hover over a span for details.</p>
${traces.length === 0 ? none : traces.join('\n')}
</html>
`;
}

function traceHtml(spans: readonly StoredSpan[]): string {
  const [first] = spans;
  if (first === undefined) return '';
  const startMs = Math.min(...spans.map((span) => span.startMs));
  const totalMs = Math.max(...spans.map((span) => span.endMs)) - startMs;
  const rows = inOrder(spans).map((row) => rowHtml(row, startMs, totalMs));
  const failed = spans.some(({ error }) => error !== undefined) ? ' <b>failed in part</b>' : '';
  const root =
    spans.find(({ kind, parentSpanId }) => kind === 'server' && parentSpanId === undefined) ?? first;
  const when = new Date(startMs).toISOString().slice(11, 23);
  return `<details id="${first.traceId}"><summary><time>${when}</time> ${escaped(root.name)} <i>${inMs(root.endMs - root.startMs)}</i> ${spans.length} spans${failed}</summary>
<p><code>${first.traceId}</code>${linksHtml(spans)}</p>
<ol>${rows.join('')}</ol></details>`;
}

interface Row {
  readonly span: StoredSpan;
  readonly depth: number;
}

/** Orders spans depth-first. A span whose parent is not in the trace becomes a root. */
function inOrder(spans: readonly StoredSpan[]): readonly Row[] {
  const known = new Set(spans.map(({ spanId }) => spanId));
  const shown = new Set<StoredSpan>();
  const below = (parent: string | undefined, depth: number): readonly Row[] =>
    spans
      .filter(({ parentSpanId }) =>
        parent === undefined ? !known.has(parentSpanId ?? '') : parentSpanId === parent,
      )
      .flatMap((span) => {
        // Span ids are untrusted input, so a span may be its own ancestor.
        if (shown.has(span)) return [];
        shown.add(span);
        return [{ span, depth }, ...below(span.spanId, depth + 1)];
      });
  return below(undefined, 0);
}

function rowHtml({ span, depth }: Row, startMs: number, totalMs: number): string {
  const percent = (ms: number) => ((100 * ms) / Math.max(totalMs, 0.001)).toFixed(2);
  const left = percent(span.startMs - startMs);
  const width = percent(span.endMs - span.startMs);
  const marks = span.events.map(
    ({ name, atMs }) => `<u style="left:${percent(atMs - startMs)}%" title="${escaped(name)}"></u>`,
  );
  const details = Object.entries(span.attributes).map(([name, value]) => `${name}: ${String(value)}`);
  const title = escaped(
    [...details, ...(span.error === undefined ? [] : [`error: ${span.error}`])].join('\n'),
  );
  const node = span.kind === 'server' ? span.attributes['circlet.node'] : undefined;
  const location = typeof node === 'string' ? ` <small>in ${escaped(node)}</small>` : '';
  return `<li title="${title}"><span style="padding-left:${depth}em">${escaped(span.name)}${location}</span><span class="bar"><s class="${span.kind}${span.error === undefined ? '' : ' error'}" style="left:${left}%;width:${width}%"></s>${marks.join('')}</span><i>${inMs(span.endMs - span.startMs)}</i></li>`;
}

function linksHtml(spans: readonly StoredSpan[]): string {
  const links = [...new Set(spans.flatMap((span) => span.links))].map(escaped);
  if (links.length === 0) return '';
  return ` caused by ${links.map((id) => `<a href="#${id}">${id.slice(0, 8)}</a>`).join(', ')}`;
}

function inMs(ms: number): string {
  return `${ms.toFixed(ms < 10 ? 2 : 0)} ms`;
}

function escaped(text: string): string {
  return text.replaceAll(/[&<>"']/g, (char) => `&#${char.charCodeAt(0)};`);
}

const STYLE = `
body { font: 15px/1.5 system-ui, sans-serif; margin: 2em auto; max-width: 75em; padding: 0 1em; color: #222; background: #fff }
code, time, i { font-family: ui-monospace, monospace; font-style: normal; font-size: 90% }
summary { cursor: pointer; padding: .3em 0; border-top: 1px solid #ddd }
summary b { color: #b00020 }
ol { list-style: none; padding: 0 }
li { display: grid; grid-template-columns: 24em 1fr 6em; gap: 1em }
li:hover { background: #f2f6fa }
li i { text-align: right }
small { color: #666 }
.bar { position: relative }
.bar s { position: absolute; top: .3em; bottom: .3em; min-width: 2px; border-radius: 2px; background: #7a9cc6 }
.bar s.server { background: #3b6ea5 }
.bar s.internal { background: #b9c9dc }
.bar s.error { background: #b00020 }
.bar u { position: absolute; top: 0; bottom: 0; width: 2px; background: #e08a00 }
@media (prefers-color-scheme: dark) {
  body { color: #ddd; background: #1b1d20 }
  summary { border-color: #444 }
  li:hover { background: #2a2e33 }
  small { color: #999 }
  a { color: #8ab4e8 }
}`;
