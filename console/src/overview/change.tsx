import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { VNode } from 'preact';
import { formatBytes, plural, listOf } from '../ui/format.ts';
import { Card, NodeName, Notice } from '../ui/parts.tsx';

const PHASES = {
  filling: [
    'Move in progress',
    'The new owners are fetching their vnodes. They already get writes, while reads stay with the old owners.',
  ],
  switching: [
    'Move in progress',
    'The new owners have their vnodes and are taking over the reads. The old owners then drop their copies.',
  ],
  refilling: [
    'Refill in progress',
    'A node that lost its data is copying its vnodes from their other owners.',
  ],
} as const;

/** Shows the running move or refill, if there is one. */
export function ChangeCard({ change }: { readonly change: ChangeStatus }): VNode | null {
  const { phase, replicasChange, waitsFor, full, advice, later, nodes } = change;
  if (phase === null) return null;
  const [title, hint] = replicasChange === undefined ? PHASES[phase] : resizing(replicasChange, phase);
  return (
    <Card title={title} hint={hint}>
      {waitsFor.length > 0 && (
        <Notice tone="warn" title={`It waits for ${listOf(waitsFor)}.`}>
          No change can finish while a member is unavailable.
        </Notice>
      )}
      {full.length > 0 && (
        <Notice tone="bad" title={`It waits for disk space on ${listOf(full)}.`}>
          A node with a full disk fetches nothing.
        </Notice>
      )}
      {advice !== undefined && <p>{advice.join(' ')}</p>}
      {nodes.map((node) => (
        <Receiver key={node.name} node={node} change={change} />
      ))}
      {later > 0 && <p class="muted">Later waves move another {plural(later, 'vnode')}.</p>}
    </Card>
  );
}

function resizing(
  { from, to }: NonNullable<ChangeStatus['replicasChange']>,
  phase: keyof typeof PHASES,
): readonly [title: string, hint: string] {
  const work =
    to < from
      ? 'The remaining owners verify their stores and fetch what they lack. The others then drop their copies.'
      : 'The new owners fetch their copies.';
  const reads = phase === 'filling' ? from : to;
  return [
    `N is changing from ${from} to ${to}`,
    `${work} Reads use N=${reads}, and writes need a quorum under both.`,
  ];
}

interface ReceiverProps {
  readonly node: ChangeStatus['nodes'][number];
  readonly change: ChangeStatus;
}

function Receiver({ node: { name, left, of, bytes }, change }: ReceiverProps): VNode {
  const transfers = change.transfers.filter(({ to }) => to === name);
  const vnodes = transfers.reduce((all, transfer) => all + transfer.vnodes, 0);
  const from = transfers.map((transfer) => transfer.from);
  const sources = from.every((source) => source !== null) ? listOf(from) : 'the other owners';
  const isFetched = change.phase === 'switching';
  const done = of && left !== null ? of - left : undefined;
  // A node counts each vnode once for every owner that it fetches from, so only the share means anything here.
  const fetched =
    done === undefined || !of
      ? 'Has not reported progress yet'
      : `${Math.floor((100 * done) / of)}%, ${formatBytes(bytes)}`;
  return (
    <div class="receiver">
      <NodeName name={name} />
      <progress aria-label={`Progress of ${name}`} max={of || 1} value={isFetched ? of || 1 : (done ?? 0)} />
      <span>
        {isFetched ? 'Fetched' : fetched}{' '}
        <span class="muted">
          · {vnodes === 0 ? 'checks the vnodes that it keeps' : `${plural(vnodes, 'vnode')} from ${sources}`}
        </span>
      </span>
    </div>
  );
}
