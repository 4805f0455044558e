import type { ClusterSummary, KeyLocation, NodeList, RingLayout } from '@circlet/api/cluster.ts';
import { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { positionHex, positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Call } from '../request.ts';
import { timeOf } from '../parse/http-date.ts';
import { bucketOf, keyInPath } from '../parse/key-path.ts';
import { livenessOf, nodeFigures } from './node-stats.ts';
import { writeOutage } from '../../service/outage.ts';
import type { ClusterView } from '../../service/port.ts';
import { NOT_READY, Refused } from '../../service/problems.ts';
import { FRESH, freshReply, type Reply } from '../reply.ts';

type Role = KeyLocation['preferenceList'][number]['role'];

/** `/v1/cluster` and below: what operators ask, as this coordinator sees it. */
const LOCATE_PREFIX = '/v1/cluster/locate/';

export class Cluster {
  private readonly view: ClusterView;
  private readonly valueBytesMax: number;
  private ringText: { readonly of: Ring; readonly json: string } | undefined;

  constructor(view: ClusterView, valueBytesMax: number) {
    this.view = view;
    this.valueBytesMax = valueBytesMax;
  }

  summary(): Reply {
    const { view } = this;
    const ring = ringOf(view);
    const { cluster, epoch, replicas, members, reaped } = ring.topology;
    const up = members.filter(({ name }) => livenessOf(view, ring, name) === 'alive').length;
    return freshReply(200, {
      clusterId: cluster,
      epoch,
      partitions: ring.vnodes,
      replicas,
      limits: { valueBytes: this.valueBytesMax, keyBytes: KEY_BYTES_MAX, bucketBytes: BUCKET_BYTES_MAX },
      nodes: {
        up,
        down: members.length - up,
        joining: members.filter(({ state }) => state === 'joining').length,
        leaving: members.filter(({ state }) => state === 'leaving').length,
      },
      reaping: { lastAt: timeOf(reaped?.atMs), waitsFor: ring.isMoving ? 'change' : 'nothing' },
      outage: writeOutage(view),
      version: view.version,
    } satisfies ClusterSummary);
  }

  nodes({ principal }: Call): Reply {
    principal.demandOperator();
    return freshReply(200, { nodes: nodeFigures(this.view, ringOf(this.view)) } satisfies NodeList);
  }

  /** Thousands of vnodes that change with the topology only: encoded once for each. */
  ring({ principal }: Call): Reply {
    principal.demandOperator();
    const ring = ringOf(this.view);
    if (this.ringText?.of !== ring) this.ringText = { of: ring, json: JSON.stringify(ringJson(ring)) };
    return {
      status: 200,
      headers: { 'Content-Type': 'application/json', ...FRESH },
      body: this.ringText.json,
    };
  }

  locate(call: Call): Reply {
    const { view } = this;
    const key = keyInPath(call.path, LOCATE_PREFIX);
    call.principal.demand('read', bucketOf(key));
    const position = positionOf(key);
    const ring = ringOf(view);
    const vnode = vnodeOf(position, ring.vnodes);
    const { owners, fallbacks } = view.preferences(vnode);
    const inRole = (role: Role, names: readonly string[]) =>
      names.map((node) => ({ node, role, status: livenessOf(view, ring, node) }));
    const preferenceList = [
      ...inRole('primary', owners),
      ...inRole('pending', pendingOf(ring, vnode)),
      ...inRole('fallback', fallbacks),
    ];
    return freshReply(200, { vnode, position: positionHex(position), preferenceList } satisfies KeyLocation);
  }
}

function ringJson(ring: Ring): RingLayout {
  const width = 2 ** 32 / ring.vnodes;
  const vnodes = Array.from({ length: ring.vnodes }, (_, id) => ({
    id,
    start: positionHex([id * width, 0, 0, 0]),
    owners: [...ring.owners(id)],
    pending: pendingOf(ring, id),
  }));
  return { epoch: ring.topology.epoch, vnodes };
}

/** Owners to be. Later in a move the seconds are owners that were: still written, and on their way out. */
function pendingOf(ring: Ring, vnode: number): string[] {
  if (ring.topology.moveSchema?.phase !== 'filling') return [];
  return ring.transitionReplicas(vnode).filter((name) => name !== undefined);
}

export function ringOf(view: ClusterView): Ring {
  if (view.ring !== undefined) return view.ring;
  throw new Refused(NOT_READY);
}
