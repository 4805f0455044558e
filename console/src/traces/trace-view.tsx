import type { TraceDetail } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { Name } from '../keys/names.tsx';
import { readDev } from '../shell/dev-routes.ts';
import { useSession } from '../shell/session.ts';
import { formatDuration, listOf, plural } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Card } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { TraceStatus, TraceTable } from './trace-table.tsx';
import { Waterfall } from './waterfall.tsx';

const CAUSES_SHOWN = 3;

/** One trace. It keeps loading, because spans arrive after the response and a handoff can come much later. */
export function TraceView({ id }: { readonly id: string }): VNode {
  const { circlet } = useSession();
  const load = useLoad((signal) => readDev<TraceDetail>(circlet, `/traces/${id}`, signal), [id], {
    everyMs: 1_000,
  });
  return (
    <Loaded load={load} what="the trace">
      {(detail) => <Trace id={id} detail={detail} />}
    </Loaded>
  );
}

function Trace({
  id,
  detail: { summary, spans, effects },
}: {
  readonly id: string;
  readonly detail: TraceDetail;
}): VNode {
  const causes = [...new Set(spans.flatMap(({ links }) => links))];
  return (
    <>
      {summary === null ? (
        <Card title="No such trace">
          <Empty>
            The trace <code>{id}</code> was not kept. The cluster has in memory only the newest 1,000 traces
            since it started, among them the latest failures of each kind. It keeps no successful request for
            its status.
          </Empty>
        </Card>
      ) : (
        <Card
          title={summary.name}
          actions={<TraceStatus trace={summary} />}
          hint={
            <>
              Trace <code>{id}</code>
              {summary.buckets.length > 0 && (
                <>
                  {' '}
                  of <Name text={listOf(summary.buckets)} />
                </>
              )}{' '}
              took {formatDuration(summary.durationMs)} and has {plural(summary.spans, 'span')}. Open a span
              to see its attributes.
            </>
          }
        >
          {causes.length > 0 && (
            <p class="row">
              Caused by
              {causes.slice(0, CAUSES_SHOWN).map((cause) => (
                <TraceLink key={cause} id={cause} />
              ))}
              {causes.length > CAUSES_SHOWN && 'and others, which the spans “send write” name.'}
            </p>
          )}
          <Waterfall spans={spans} />
        </Card>
      )}
      {effects.length > 0 && (
        <Card
          title="Later work"
          hint="A hint handoff or a repair that this request caused has a trace of its own."
        >
          <TraceTable label="Later work" traces={effects} />
        </Card>
      )}
    </>
  );
}
