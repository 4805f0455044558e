import type { Traffic } from '@circlet/shared/api/traffic.ts';
import type { VNode } from 'preact';
import { useKept } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { Chart, type Series } from '../ui/chart.tsx';
import { formatCount, formatDuration, formatNumber, formatTime, plural } from '../ui/format.ts';
import { type Load, useLoad } from '../ui/load.ts';
import { Card, Notice, Table } from '../ui/parts.tsx';
import { Loaded } from '../ui/states.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { type Kind, type Measure, type Point, type Recent, TrafficHistory } from './traffic-history.ts';

const COLORS: Readonly<Record<Kind, string>> = {
  reads: 'var(--accent)',
  writes: 'var(--good)',
  bulk: 'var(--warn)',
  failed: 'var(--bad)',
};

export function useTraffic(everyMs: number): Load<Recent> {
  const session = useSession();
  // The history outlives the page, so that it remembers the coordinators that have answered.
  const history = useKept('traffic', ({ settings }) => new TrafficHistory(settings));
  return useLoad(
    async (signal) => {
      history.add(await session.getJson<Traffic>('/v1/cluster/traffic?load=1', signal));
      return history.recent;
    },
    [session],
    { everyMs },
  );
}

export function TrafficCard({ load }: { readonly load: Load<Recent> }): VNode {
  const coordinators = load.data?.coordinators ?? 1;
  const through =
    coordinators > 1 ? `the ${coordinators} coordinators that have answered this page` : 'this coordinator';
  return (
    <Card
      title="Traffic"
      hint={`Requests for keys through ${through}, in the last 15 minutes.`}
      actions={load.data && <span class="muted">{plural(load.data.requests, 'request')}</span>}
    >
      <Loaded load={load} what="the traffic">
        {({ points, failed, failures, lastFailedMs }) => (
          <>
            {lastFailedMs !== undefined && (
              <Notice tone="warn" title={`${plural(failed, 'request')} failed with a 5xx.`}>
                The last failure was at about {formatTime(lastFailedMs)}.
              </Notice>
            )}
            {failures.length > 0 && <Failures failures={failures} />}
            <Charts points={points} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

const TRACES_SHOWN = 2;

function Failures({ failures }: Pick<Recent, 'failures'>): VNode {
  return (
    <Table label="Failed requests">
      <thead>
        <tr>
          <th scope="col">Code</th>
          <th scope="col">Bucket</th>
          <th scope="col" class="num">
            Count
          </th>
          <th scope="col">Last</th>
          <th scope="col">Traces</th>
        </tr>
      </thead>
      <tbody class="failures">
        {failures.map(({ code, status, bucket, count, lastAt, traceIds }) => (
          <tr key={`${code} ${bucket}`}>
            <td>
              <code>{code}</code> ({status})
            </td>
            <td>{bucket ?? '–'}</td>
            <td class="num">{formatCount(count)}</td>
            <td>{formatTime(lastAt)}</td>
            <td>
              {traceIds.length === 0 && <span class="muted">none kept</span>}
              {traceIds.slice(0, TRACES_SHOWN).map((id) => (
                <div key={id}>
                  <TraceLink id={id} />
                </div>
              ))}
            </td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

function Charts({ points }: { readonly points: readonly Point[] }): VNode {
  const times = points.map(({ atMs }) => atMs / 1000);
  const line = (label: string, kind: Kind, field: keyof Measure): Series => ({
    label,
    color: COLORS[kind],
    isDashed: field === 'p99Ms',
    values: points.map(({ measures }) => measures?.[kind][field] ?? null),
  });
  const rates = [
    line('Reads', 'reads', 'perSecond'),
    line('Writes', 'writes', 'perSecond'),
    line('Batches and listings', 'bulk', 'perSecond'),
    line('Failed (5xx)', 'failed', 'perSecond'),
  ];
  const latencies = [
    line('Read p50', 'reads', 'p50Ms'),
    line('Read p99', 'reads', 'p99Ms'),
    line('Write p50', 'writes', 'p50Ms'),
    line('Write p99', 'writes', 'p99Ms'),
  ];
  return (
    <div class="columns">
      <Chart title="Requests per second" times={times} series={rates} format={formatNumber} />
      <Chart title="Latency" times={times} series={latencies} format={formatDuration} />
    </div>
  );
}
