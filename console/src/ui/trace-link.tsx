import type { VNode } from 'preact';
import { useContext } from 'preact/hooks';
import { href, Link } from '../shell/router.tsx';
import { SessionContext } from '../shell/session.ts';

/** A trace id, linked to the console's own waterfall or to Jaeger where either exists. */
export function TraceLink({ id }: { readonly id: string }): VNode {
  const settings = useContext(SessionContext)?.settings;
  const text = <code>{id}</code>;
  if (settings?.localTraces) return <Link to={href('traces', { id })}>{text}</Link>;
  if (!settings?.jaegerUrl) return text;
  return (
    <a href={`${settings.jaegerUrl}/trace/${encodeURIComponent(id)}`} target="_blank" rel="noreferrer">
      {text}
    </a>
  );
}
