import type { TraceList } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { readDev } from '../shell/dev-routes.ts';
import { useKept, useKeptState } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { formatTime, plural } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Badge, Card } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { TraceTable } from './trace-table.tsx';

interface Snapshot extends TraceList {
  readonly path: string;
  readonly atMs: number;
}

/** The traces that match a search. A paused list stays as it is, also during a visit to a trace or another page. */
export function RecentTraces({ query }: { readonly query: string }): VNode {
  const { circlet } = useSession();
  const [isPaused, setPaused] = useKeptState('traces are paused', false);
  const [withConsole, setWithConsole] = useKeptState("traces include the console's", false);
  const last = useKept<{ snapshot?: Snapshot }>('list of traces', () => ({}));
  const path = `/traces?${new URLSearchParams({ q: query, console: withConsole ? '1' : '0' })}`;
  const load = useLoad(
    async (signal) => {
      if (!isPaused || last.snapshot?.path !== path)
        last.snapshot = { ...(await readDev<TraceList>(circlet, path, signal)), path, atMs: Date.now() };
      return last.snapshot;
    },
    [path],
    { everyMs: isPaused ? undefined : 1_000 },
  );
  // New traces would push the row with the keyboard's focus out of the list.
  const onFocusIn = ({ target }: FocusEvent): void => {
    if ((target as Element).matches('a:focus-visible')) setPaused(true);
  };
  const actions = (
    <>
      {isPaused && load.data && <Badge tone="info">paused at {formatTime(load.data.atMs)}</Badge>}
      <label class="muted">
        <input type="checkbox" checked={withConsole} onChange={() => setWithConsole(!withConsole)} /> Include
        the console’s requests
      </label>
      <button type="button" class="small" onClick={() => setPaused(!isPaused)}>
        {isPaused ? 'Resume' : 'Pause'}
      </button>
    </>
  );
  return (
    <Card title="Recent traces" actions={actions}>
      <Loaded load={load} what="the traces">
        {({ traces, omitted }) =>
          traces.length === 0 ? (
            <Empty>
              {query === ''
                ? 'There are no traces yet. Read or write a key with a client, and its trace appears here.'
                : 'No recent trace matches this search.'}
              {!withConsole && ' The requests of the page Keys are left out.'}
            </Empty>
          ) : (
            <div class="stack" onFocusIn={onFocusIn}>
              <TraceTable label="Recent traces" traces={traces} />
              {omitted > 0 && <p class="muted">Narrow the search to see {plural(omitted, 'older trace')}.</p>}
            </div>
          )
        }
      </Loaded>
    </Card>
  );
}
