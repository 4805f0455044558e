import type { VNode } from 'preact';
import { useKept } from '../shell/kept.ts';
import { href, Link, navigate, useRoute } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { Card, PageHeader } from '../ui/parts.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { traceIdIn } from './layout.ts';
import { RecentTraces } from './recent-traces.tsx';
import { TraceView } from './trace-view.tsx';
import './traces.css';

export function TracesPage(): VNode {
  const { settings } = useSession();
  const { params } = useRoute();
  // Links to the former page have the form `/traces#ID`.
  const query = params.get('id') ?? params.get('q') ?? traceIdIn(location.hash.slice(1)) ?? '';
  return (
    <>
      <PageHeader title="Traces">
        A trace follows one request from the coordinator to the commit on each replica. Every response names
        its trace in the header <code>Circlet-Trace-Id</code>.
      </PageHeader>
      {settings.localTraces ? (
        <LocalTraces query={query} />
      ) : settings.jaegerUrl ? (
        <JaegerTraces query={query} url={settings.jaegerUrl} />
      ) : (
        <NoTraces isDev={settings.devControls} />
      )}
    </>
  );
}

function search(text: string): void {
  const id = traceIdIn(text);
  navigate(href('traces', id === undefined ? { q: text } : { id }), { replace: true });
}

function SearchField({ label, query }: { readonly label: string; readonly query: string }): VNode {
  return (
    <label class="field trace-search">
      {label}
      <input
        type="search"
        value={query}
        spellcheck={false}
        onInput={(event) => search(event.currentTarget.value)}
      />
    </label>
  );
}

function LocalTraces({ query }: { readonly query: string }): VNode {
  const id = traceIdIn(query);
  const list = useKept('search for traces', () => ({ query: '' }));
  if (id === undefined) list.query = query;
  return (
    <>
      <div class="row">
        <SearchField label="Search by bucket, status, code, span or trace id" query={query} />
        {id !== undefined && (
          <Link to={href('traces', { q: list.query })} class="trace-back">
            Back to the list
          </Link>
        )}
      </div>
      {id === undefined ? <RecentTraces query={query.trim()} /> : <TraceView id={id} />}
    </>
  );
}

function JaegerTraces({ query, url }: { readonly query: string; readonly url: string }): VNode {
  const id = traceIdIn(query);
  const tags = JSON.stringify({ 'circlet.cause.trace_id': id });
  const laterWork = `${url}/search?${new URLSearchParams({ service: 'circlet-storage', tags })}`;
  return (
    <Card
      title="Traces are in Jaeger"
      hint={
        <>
          Trace ids in this console link to{' '}
          <a href={url} target="_blank" rel="noreferrer">
            {url}
          </a>
          , which has only the requests that were sampled.
        </>
      }
    >
      <SearchField label="Trace id" query={query} />
      {id === undefined ? (
        query !== '' && <p class="muted">A trace id has 32 hexadecimal digits.</p>
      ) : (
        <p>
          Open <TraceLink id={id} />, or{' '}
          <a href={laterWork} target="_blank" rel="noreferrer">
            search for its hint handoffs and repairs
          </a>
          .
        </p>
      )}
    </Card>
  );
}

function NoTraces({ isDev }: { readonly isDev: boolean }): VNode {
  return (
    <Card title="The console has no traces to show">
      {isDev ? (
        <>
          <p>
            This cluster sends its traces to a collector, or has tracing turned off. To see them here, restart
            it without its <code>OTEL_</code> variables.
          </p>
          <p class="muted">
            Or add <code>--jaeger-url URL</code> to link trace ids to Jaeger.
          </p>
        </>
      ) : (
        <>
          <p>To turn tracing on, give every node and coordinator the address of a collector:</p>
          <pre>
            {
              'OTEL_EXPORTER_OTLP_ENDPOINT=http://collector:4318\nOTEL_TRACES_SAMPLER=parentbased_traceidratio\nOTEL_TRACES_SAMPLER_ARG=0.01'
            }
          </pre>
          <p>
            Then start the coordinators with <code>--jaeger-url URL</code>, and trace ids in this console link
            to Jaeger.
          </p>
        </>
      )}
    </Card>
  );
}
