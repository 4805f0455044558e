import type { VNode } from 'preact';
import { href, Link, navigate, useRoute } from '../shell/router.tsx';
import { formatBytes, formatCount, formatDuration, formatFromNow, formatTime } from '../ui/format.ts';
import { Liveness } from '../ui/liveness.tsx';
import { isWell } from '../ui/node-health.ts';
import { Badge, Card, NodeName, Table } from '../ui/parts.tsx';
import { Empty } from '../ui/states.tsx';
import type { Node } from './findings.ts';

/** A shorter list needs no filter. */
const FILTER_FROM = 10;
const BY_NAME = new Intl.Collator('en', { numeric: true });

const isTroubled = (node: Node): boolean =>
  !isWell(node) || node.state !== 'active' || node.diskFull === true || node.storeMissing === true;

export function NodesCard({ nodes }: { readonly nodes: readonly Node[] }): VNode {
  const filter = useRoute().params.get('nodes') ?? '';
  const shown = nodes
    .filter(({ name, zone }) => `${name} ${zone}`.toLowerCase().includes(filter.toLowerCase()))
    .toSorted((a, b) => Number(isTroubled(b)) - Number(isTroubled(a)) || BY_NAME.compare(a.name, b.name));
  const search = (nodes.length >= FILTER_FROM || filter !== '') && (
    <input
      type="search"
      aria-label="Filter by name or zone"
      placeholder="Filter by name or zone"
      value={filter}
      onInput={({ currentTarget }) => navigate(href('', { nodes: currentTarget.value }), { replace: true })}
    />
  );
  return (
    <Card
      title="Nodes"
      hint="A hint is a write that a fallback holds for an owner that it cannot reach. It hands the hint over when the owner returns."
      actions={search}
    >
      {shown.length === 0 ? (
        <Empty>No node has this name or zone.</Empty>
      ) : (
        <Table label="Nodes">
          <thead>
            <tr>
              {['Node', 'State', 'Zone'].map((title) => (
                <th key={title} scope="col">
                  {title}
                </th>
              ))}
              {['Vnodes', 'Keys', 'On disk', 'Free', 'Hints it holds', 'Hints for it', 'Version'].map(
                (title) => (
                  <th key={title} scope="col" class="num">
                    {title}
                  </th>
                ),
              )}
            </tr>
          </thead>
          <tbody class="nodes">
            {shown.map((node) => (
              <NodeRow key={node.name} node={node} />
            ))}
          </tbody>
        </Table>
      )}
    </Card>
  );
}

function NodeRow({ node }: { readonly node: Node }): VNode {
  const { name, zone, state, status, vnodes, liveKeys, bytes, hints, version, diskFull } = node;
  const backlog = (node.backlog ?? 0) + (node.stalledBacklog ?? 0);
  return (
    <tr class={status === 'alive' ? undefined : 'muted'}>
      <th scope="row">
        <Link to={href('', { node: name })}>
          <NodeName name={name} />
        </Link>
      </th>
      <td>
        <Liveness node={node} /> {state !== 'active' && <Badge tone="info">{state}</Badge>}{' '}
        {diskFull && <Badge tone="bad">disk full</Badge>}
        {node.storeMissing && <Badge tone="bad">files missing</Badge>}
        {node.downSince !== undefined && (
          <span title={formatFromNow(node.downSince)}>since {formatTime(node.downSince)}</span>
        )}
        {status === 'alive' && backlog > 0 && (
          <div class="muted">
            {node.stalledBacklog === undefined ? 'catching up' : 'not catching up'}, {formatCount(backlog)}{' '}
            left
          </div>
        )}
        {node.jobs?.map((job) => (
          <div key={job.name} class="muted">
            {job.name.replaceAll('_', ' ')} {Math.floor(job.percent)}%
            {job.leftMs !== null && `, about ${formatDuration(job.leftMs, 'whole')} left`}
          </div>
        ))}
      </td>
      <td>{zone || '–'}</td>
      <td class="num">{formatCount(vnodes)}</td>
      <td class="num">{formatCount(liveKeys)}</td>
      <td class="num">{formatBytes(bytes)}</td>
      <td class="num">{formatBytes(node.freeBytes)}</td>
      <td class="num">
        {Boolean(hints.held) && <span class="muted">oldest {formatDuration(hints.oldestAgeMs)} · </span>}
        {formatCount(hints.held)}
      </td>
      <td class="num">{formatCount(hints.owed)}</td>
      <td class="num">{version ?? '–'}</td>
    </tr>
  );
}
