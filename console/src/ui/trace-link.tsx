import type { VNode } from 'preact';
import { useContext } from 'preact/hooks';
import { href, Link } from '../shell/router.tsx';
import { SessionContext } from '../shell/session.ts';

interface TraceLinkProps {
  readonly id: string;
  /** A request without a trace still has an id, by which the logs know it. */
  readonly isKept?: boolean;
}

/** A trace id, linked to the console's own waterfall or to Jaeger where either exists. */
export function TraceLink({ id, isKept = true }: TraceLinkProps): VNode {
  const settings = useContext(SessionContext)?.settings;
  const text = <code>{id}</code>;
  if (!settings?.localTraces && !settings?.jaegerUrl) return text;
  if (!isKept) return <>{text} was not kept.</>;
  if (settings.localTraces) return <Link to={href('traces', { id })}>{text}</Link>;
  return (
    <a href={`${settings.jaegerUrl}/trace/${encodeURIComponent(id)}`} target="_blank" rel="noreferrer">
      {text}
    </a>
  );
}
