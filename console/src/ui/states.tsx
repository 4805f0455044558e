import { CircletError } from '@circlet/client/index.ts';
import type { ComponentChildren, VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { formatTime } from './format.ts';
import type { Load } from './load.ts';
import { Notice } from './parts.tsx';
import { TraceLink } from './trace-link.tsx';

interface LoadedProps<T> {
  readonly load: Load<T>;
  /** Completes "Loading …" and "Could not load …", such as `the ring`. */
  readonly what: string;
  readonly children: (data: T) => ComponentChildren;
}

/** Shows the data of a request, or says that it is loading, has failed or is out of date. */
export function Loaded<T>({ load: { data, error, reload }, what, children }: LoadedProps<T>): VNode {
  const title =
    data === undefined ? `Could not load ${what}.` : `Could not refresh ${what}, so this is out of date.`;
  return (
    <>
      {error && <Failure title={title} error={error} retry={reload} />}
      {data === undefined ? !error && <Loading what={what} /> : children(data)}
    </>
  );
}

export function Loading({ what }: { readonly what: string }): VNode {
  return (
    <p class="empty" role="status">
      Loading {what}…
    </p>
  );
}

export function Empty({ children }: { readonly children: ComponentChildren }): VNode {
  return <p class="empty">{children}</p>;
}

interface FailureProps {
  readonly title: string;
  readonly error: unknown;
  readonly retry?: (() => void) | undefined;
  /** Says when the request failed, for an error that stays although the cluster may have recovered. */
  readonly isDated?: boolean;
  readonly children?: ComponentChildren;
}

/** An error with its cause and, for a write, its outcome. The title must not claim an outcome of its own. */
export function Failure({ title, error, retry, isDated, children }: FailureProps): VNode {
  const time = useMemo(() => formatTime(Date.now()), [error]);
  const known = error instanceof CircletError ? error : undefined;
  const isForbidden = known?.code === 'forbidden';
  return (
    <Notice tone={isForbidden ? 'info' : 'bad'} title={title}>
      {isDated && known && `At ${time}: `}
      {reasonOf(error)} {outcomeOf(error)}{' '}
      {known?.traceId !== undefined && !isForbidden && (
        <>
          Trace <TraceLink id={known.traceId} isKept={known.problem?.traced === true} />{' '}
        </>
      )}
      {retry && !isForbidden && (
        <button type="button" class="small" onClick={retry}>
          Try again
        </button>
      )}
      {children}
    </Notice>
  );
}

/** Where a message for programs turns from the cause to the outcome, or to advice about parameters and headers. */
const AFTER_THE_CAUSE = /[.;] (?:nothing was|the write may|retry|try again|wait for the time|with r=1).*/is;

/** Returns why a call failed, as a sentence. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof CircletError)) return error instanceof Error ? error.message : String(error);
  // The client's own message suggests CORS, which cannot be the cause on the coordinator's own origin.
  if (error.code === 'no_response' || error.code === 'unreachable') return 'The coordinator does not answer.';
  return (error.problem?.detail ?? error.message).replace(AFTER_THE_CAUSE, '.');
}

/** Returns what became of a failed write, as a sentence, or undefined for any other error. */
export function outcomeOf(error: unknown): string | undefined {
  if (!(error instanceof CircletError) || error.outcome === undefined) return undefined;
  if (error.outcome === 'none') return 'This request changed nothing.';
  // A browser silently repeats a request whose connection broke, and the coordinator speaks only of the repeat.
  return error.problem?.outcome === 'none'
    ? 'This request changed nothing, unless the browser had to send it twice.'
    : 'The change may still take effect.';
}
