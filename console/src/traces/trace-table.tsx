import type { TraceSummary } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { Name } from '../keys/names.tsx';
import { href, Link } from '../shell/router.tsx';
import { formatDuration, listOf, plural } from '../ui/format.ts';
import { Badge, Table } from '../ui/parts.tsx';

const TIME = new Intl.DateTimeFormat('en', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
  hourCycle: 'h23',
});

export function TraceTable({
  label,
  traces,
}: {
  readonly label: string;
  readonly traces: readonly TraceSummary[];
}): VNode {
  return (
    <Table label={label}>
      <thead>
        <tr>
          <th>Operation</th>
          <th>Status</th>
          <th>Bucket</th>
          <th class="num">Duration</th>
          <th class="num">Spans</th>
          <th class="num">Began</th>
          <th>Trace id</th>
        </tr>
      </thead>
      <tbody class="trace-rows">
        {traces.map((trace) => (
          <tr key={trace.id}>
            <th scope="row">
              <Link to={href('traces', { id: trace.id })}>{trace.name}</Link>
            </th>
            <td>
              <TraceStatus trace={trace} />
            </td>
            <td>
              <Name text={listOf(trace.buckets)} />
            </td>
            <td class="num">{formatDuration(trace.durationMs)}</td>
            <td class="num">{trace.spans}</td>
            <td class="num">{TIME.format(trace.startMs)}</td>
            <td class="mono muted">{trace.id}</td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

export function TraceStatus({
  trace: { status, problem, failedSpans, hasHint, isDegraded },
}: {
  readonly trace: TraceSummary;
}): VNode {
  return (
    <>
      {status === null ? (
        <Badge tone="plain">background</Badge>
      ) : (
        <Badge tone={status >= 500 ? 'bad' : status >= 300 ? 'warn' : 'good'}>{status}</Badge>
      )}{' '}
      {problem !== undefined && <code>{problem}</code>} {hasHint && <Badge tone="info">hint</Badge>}{' '}
      {isDegraded && <Badge tone="warn">degraded</Badge>}{' '}
      {failedSpans > 0 && <Badge tone="bad">{plural(failedSpans, 'failed span')}</Badge>}
    </>
  );
}
