import type { Liveness, NodeList } from '@circlet/api/cluster.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClusterView } from '../../service/port.ts';

/** What is known of each storage node: from the topology, from its own pulse, and from what others say of it. */
export type NodeFigures = NodeList['nodes'][number];

export function nodeFigures(view: ClusterView, ring: Ring): NodeFigures[] {
  const { members, owners } = ring.topology;
  const vnodes = members.map(() => 0);
  for (const of of owners) for (const index of of) vnodes[index] = (vnodes[index] ?? 0) + 1;
  return members.map(({ name, disk, zone, weight, state }, index) => {
    const { reachable, lastReport } = view.node(name);
    return {
      name,
      id: disk,
      zone,
      state,
      status: livenessOf(view, ring, name),
      // What it said before it was gone is over.
      ready: reachable ? (lastReport?.ready ?? null) : null,
      ...(reachable && lastReport?.writable === false && { diskFull: true as const }),
      weight,
      vnodes: vnodes[index] ?? 0,
      keys: lastReport?.keys ?? null,
      bytes: lastReport?.bytes ?? null,
      hints: {
        held: lastReport === undefined ? null : sum(lastReport.hintsHeld.map(({ keys }) => keys)),
        owed: owedTo(view, ring, name),
        oldestAgeMs:
          lastReport === undefined
            ? null
            : Math.max(0, ...lastReport.hintsHeld.map(({ oldestAgeMs }) => oldestAgeMs)),
      },
      reaping: { rows: lastReport?.reaping.dead ?? null, waitsFor: lastReport?.reaping.waitsFor ?? null },
      version: lastReport?.version ?? null,
    };
  });
}

/**
 * `alive` is what this coordinator reaches itself, because reachability is judged by who must reach, and could send work. Of a
 * node that it does not reach, the nodes that it does reach know more: they gossip. What they call alive is then only suspect.
 */
export function livenessOf(view: ClusterView, ring: Ring, name: string): Liveness {
  const own = view.node(name);
  if (own.reachable) return own.lastReport?.ready === true ? 'alive' : 'suspect';
  let verdict: HeartbeatAck['members'][number] | undefined;
  for (const { name: witness } of ring.topology.members) {
    const { reachable, lastReport } = view.node(witness);
    const heard = reachable ? lastReport?.members.find((member) => member.name === name) : undefined;
    if (heard !== undefined && (verdict === undefined || isNewer(heard, verdict))) verdict = heard;
  }
  return verdict === undefined || verdict.status === 'down' ? 'down' : 'suspect';
}

type Verdict = Pick<HeartbeatAck['members'][number], 'status' | 'incarnation'>;

/** SWIM's precedence: the higher incarnation, which only the node itself can raise; within one, the worse news. */
function isNewer(a: Verdict, b: Verdict): boolean {
  return a.incarnation !== b.incarnation
    ? a.incarnation > b.incarnation
    : SEVERITY[a.status] > SEVERITY[b.status];
}

const SEVERITY: Record<Verdict['status'], number> = { alive: 0, suspect: 1, down: 2 };

function owedTo(view: ClusterView, ring: Ring, name: string): number | null {
  const pulses = ring.topology.members.flatMap((member) => view.node(member.name).lastReport ?? []);
  if (pulses.length === 0) return null;
  return sum(
    pulses.flatMap(({ hintsHeld }) =>
      hintsHeld.filter(({ target }) => target === name).map(({ keys }) => keys),
    ),
  );
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, n) => total + n, 0);
}
