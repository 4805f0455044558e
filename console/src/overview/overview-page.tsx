import { formatPercent } from '@circlet/shared/api/availability.ts';
import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { ClusterSummary } from '@circlet/shared/api/cluster.ts';
import { CircletError } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { ESTIMATES, useUsage } from '../keys/usage.ts';
import { href, Link, useRoute } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatBytes, formatCount, formatDuration, formatTime } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Notice, PageHeader } from '../ui/parts.tsx';
import { Loading, reasonOf } from '../ui/states.tsx';
import { BusiestCard } from './busiest.tsx';
import { ChangeCard } from './change.tsx';
import { EventsCard } from './events.tsx';
import {
  clusterWarningsOf,
  type Finding,
  type Node,
  verdictOf,
  warningsOf,
  zoneWarningsOf,
} from './findings.ts';
import { loadNodes } from './load-nodes.ts';
import { NodePage } from './node-page.tsx';
import { NodesCard } from './nodes.tsx';
import { TrafficCard, useTraffic } from './traffic.tsx';
import { Warnings } from './warnings.tsx';
import './overview.css';

const POLL_MS = 2_000;

interface Snapshot {
  readonly atMs: number;
  readonly summary: ClusterSummary;
  /** Only operators may see these two. */
  readonly nodes: readonly Node[] | undefined;
  readonly change: ChangeStatus | undefined;
}

export function OverviewPage(): VNode {
  const name = useRoute().params.get('node');
  return name === null ? <Overview /> : <NodePage name={name} everyMs={POLL_MS} />;
}

function Overview(): VNode {
  const { getJson, isOperator } = useSession();
  const { data, error } = useLoad(
    async (signal): Promise<Snapshot> => {
      const [summary, nodes, change] = await Promise.all([
        getJson<ClusterSummary>('/v1/cluster', signal),
        isOperator ? loadNodes(getJson, signal) : undefined,
        isOperator ? getJson<ChangeStatus>('/v1/cluster/change', signal) : undefined,
      ]);
      return { atMs: Date.now(), summary, nodes, change };
    },
    [getJson],
    { everyMs: POLL_MS },
  );
  const verdict =
    error === undefined ? data && verdictOf(data.summary, data.nodes) : verdictOfFailure(error, data);
  return (
    <>
      <PageHeader title="Overview">
        Circlet stores every key on several nodes and has no leader. A request needs only a quorum of those
        nodes, so the cluster keeps serving while some are down.
      </PageHeader>
      {verdict === undefined ? (
        <Loading what="the state of the cluster" />
      ) : (
        <section class={`card verdict ${verdict.tone}`} aria-label="State of the cluster">
          <div role="status">
            <h2>{verdict.title}</h2>
            <p>{verdict.detail}</p>
          </div>
          {data && <UnavailableFigures summary={data.summary} />}
          {data && <Figures snapshot={data} />}
        </section>
      )}
      {data && <Warnings findings={allWarningsOf(data)} />}
      {isOperator ? (
        <OperatorCards snapshot={data} />
      ) : (
        <Notice tone="info" title="This token may not see the nodes and the traffic.">
          They need the right <code>admin</code> on all buckets.
        </Notice>
      )}
    </>
  );
}

function allWarningsOf({ summary, nodes = [], atMs }: Snapshot): readonly Finding[] {
  return [
    ...warningsOf(nodes),
    ...zoneWarningsOf(nodes, summary.replicas),
    ...clusterWarningsOf(summary, atMs),
  ];
}

function OperatorCards({ snapshot }: { readonly snapshot: Snapshot | undefined }): VNode {
  const traffic = useTraffic(POLL_MS);
  return (
    <>
      {snapshot?.change && <ChangeCard change={snapshot.change} />}
      {traffic.data && traffic.error === undefined && <BusiestCard load={traffic.data.load} />}
      {snapshot?.nodes && <NodesCard nodes={snapshot.nodes} />}
      <TrafficCard load={traffic} />
      <EventsCard everyMs={POLL_MS} />
    </>
  );
}

/** A failed poll replaces the verdict, because an old "Serving" would mislead. */
function verdictOfFailure(error: Error, last: Snapshot | undefined): Finding {
  const isNotServing = error instanceof CircletError && error.code === 'not_ready';
  const age = last === undefined ? '' : ` The figures below are from ${formatTime(last.atMs)}.`;
  return {
    tone: 'bad',
    title: isNotServing ? 'Not serving' : 'State unknown',
    detail: `${reasonOf(error)} This page keeps trying.${age}`,
  };
}

const SHARES = [
  ['write', 'Writes fail'],
  ['read', 'Reads of stored keys fail'],
  ['quorumRead', 'Reads of absent or atomic keys fail'],
  ['atomic', 'Atomic changes and locks fail'],
] as const;

function UnavailableFigures({
  summary: { unavailable, partitions },
}: {
  readonly summary: ClusterSummary;
}): VNode | null {
  if (unavailable === undefined) return null;
  return (
    <dl class="figures unavailable">
      {SHARES.map(([use, label]) => (
        <div key={use}>
          <dt>{label}</dt>
          <dd class={unavailable[use] > 0 ? 'failing' : undefined}>{formatPercent(unavailable[use])}</dd>
        </div>
      ))}
      <div>
        <dt>Vnodes affected</dt>
        <dd>
          <Link to={href('ring')}>
            {formatCount(unavailable.vnodes.length)} of {formatCount(partitions)}
          </Link>
        </dd>
      </div>
    </dl>
  );
}

function Figures({ snapshot: { summary, nodes, atMs } }: { readonly snapshot: Snapshot }): VNode {
  const total = (valueOf: (node: Node) => number | null) =>
    nodes?.reduce((all, node) => all + (valueOf(node) ?? 0), 0);
  const { up, down } = summary.nodes;
  const { may } = useSession();
  const ofNodes = [
    ['Size on disk', formatBytes(total(({ bytes }) => bytes))],
    ['Hints waiting', formatCount(total(({ hints }) => hints.held))],
  ];
  const figures = [
    ['Nodes up', `${up} of ${up + down}`],
    ['Copies of a key (N)', summary.replicas],
    ...(nodes === undefined ? [] : ofNodes),
    ...(summary.backups === undefined
      ? []
      : [['Last complete backup', ageOf(summary.backups.lastCompleteAt, atMs)]]),
    ['Vnodes', formatCount(summary.partitions)],
    ['Epoch', summary.epoch],
    ['Cluster', summary.clusterId],
  ];
  return (
    <dl class="figures">
      {may('list', '*') && <KeysFigure />}
      {figures.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

function ageOf(time: string | null, nowMs: number): string {
  return time === null ? 'none' : `${formatDuration(Math.max(0, nowMs - Date.parse(time)))} ago`;
}

/** Counts each live key once, whereas the nodes count their replicas. */
function KeysFigure(): VNode {
  const { data } = useUsage();
  const keys = data?.buckets.reduce((all, { ordinary, atomic }) => all + ordinary.keys + atomic.keys, 0);
  return (
    <div title={ESTIMATES}>
      <dt>{data?.complete === false ? 'Keys (rough guess)' : 'Keys (estimate)'}</dt>
      <dd>
        <Link to={href('keys')}>{formatCount(keys)}</Link>
      </dd>
    </div>
  );
}
