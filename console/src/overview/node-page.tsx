import type { VNode } from 'preact';
import { href, Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatBytes, formatCount, formatDuration, formatTime } from '../ui/format.ts';
import { Liveness } from '../ui/liveness.tsx';
import { useLoad } from '../ui/load.ts';
import { Card, Notice, PageHeader } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { EventsCard } from './events.tsx';
import { type Node, warningsOf } from './findings.ts';
import { loadNodes } from './load-nodes.ts';
import { Warnings } from './warnings.tsx';

export function NodePage({ name, everyMs }: { readonly name: string; readonly everyMs: number }): VNode {
  const { getJson } = useSession();
  const load = useLoad((signal) => loadNodes(getJson, signal), [getJson], { everyMs });
  const node = load.data?.find((each) => each.name === name);
  return (
    <>
      <PageHeader title={name}>
        <Link to={href('')}>All nodes</Link> · <Link to={href('ring', { node: name })}>Show on the ring</Link>
      </PageHeader>
      <Loaded load={load} what="the node">
        {() => (node ? <Details node={node} /> : <Empty>No member has this name.</Empty>)}
      </Loaded>
      <EventsCard everyMs={everyMs} node={name} />
    </>
  );
}

function Details({ node }: { readonly node: Node }): VNode {
  const { jobs = [], hints, downSince } = node;
  const figures = {
    Membership: node.state,
    Zone: node.zone,
    Weight: node.weight,
    Vnodes: formatCount(node.vnodes),
    Keys: formatCount(node.liveKeys),
    'On disk': formatBytes(node.bytes),
    Free: node.diskFull ? 'disk full' : formatBytes(node.freeBytes),
    'Rows to reap': formatCount(node.reaping.rows),
    'Hints it holds': formatCount(hints.held),
    'Hints for it': formatCount(hints.owed),
    Engine: node.engine ?? '–',
    Version: node.version ?? '–',
  };
  const age =
    downSince === undefined ? '' : ` The figures are from ${formatTime(downSince)}, when it last answered.`;
  return (
    <>
      {node.obstacle && <Notice tone="bad" title="Some keys lack a quorum because of this node." />}
      <Warnings findings={warningsOf([node])} />
      <Card title="State" hint={`Its disk is ${node.id}.${age}`} actions={<Liveness node={node} />}>
        <dl class="figures">
          {Object.entries(figures).map(([label, value]) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
      </Card>
      <Card title="Background work">
        {jobs.length === 0 && <Empty>The node reports none.</Empty>}
        {jobs.map(({ name, percent, leftMs }) => (
          <div key={name} class="receiver">
            <progress aria-label={name} max={100} value={percent} />
            {name.replaceAll('_', ' ')} {Math.floor(percent)}%
            {leftMs !== null && `, about ${formatDuration(leftMs, 'whole')} left`}
          </div>
        ))}
      </Card>
    </>
  );
}
