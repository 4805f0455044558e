import type { ClusterSummary, KeyLocation, NodeList, RingLayout } from '@circlet/shared/api/cluster.ts';
import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';
import { lastingAlarms } from '@circlet/shared/diagnostics/alarms.ts';
import { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { positionHex, positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { replicasChangeOf, type Ring } from '@circlet/shared/ring/topology.ts';
import type { HttpRequest } from '../request.ts';
import { isoTimeOf } from '../parse/http-date.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { locatesAtomicKey } from '../parse/quorum-params.ts';
import { changeStatus } from './change-status.ts';
import { backupAges } from './backup-ages.ts';
import { expiring } from './expiring.ts';
import { livenessOf, nodeStats } from './node-stats.ts';
import { writeOutage } from '../../service/outage.ts';
import { hasJustRegainedBus } from '../../service/events/conditions.ts';
import type { ClusterView, DiagnosticsPort } from '../../service/port.ts';
import { NOT_READY, Refused } from '../../service/problems.ts';
import { NO_STORE, uncachedReply, type Reply } from '../reply.ts';
import { availabilityOf } from '../../service/availability.ts';

type Role = KeyLocation['preferenceList'][number]['role'];

const LOCATE_PREFIX = '/v1/cluster/locate/';

/** Handles `/v1/cluster` and the routes below it, from this coordinator's view of the cluster. */
export class ClusterHandler {
  private readonly view: ClusterView;
  private readonly valueBytesMax: number;
  private ringText: { readonly ring: Ring; readonly json: string } | undefined;

  constructor(view: ClusterView, valueBytesMax: number) {
    this.view = view;
    this.valueBytesMax = valueBytesMax;
  }

  summary(expiries: readonly CredentialExpiry[] = [], diagnostics?: DiagnosticsPort): Reply {
    const { view } = this;
    const ring = ringOf(view);
    const { cluster, epoch, replicas, members, reaped } = ring.topology;
    const up = members.filter(({ name }) => livenessOf(view, ring, name) === 'alive').length;
    const alarms = diagnostics === undefined ? [] : lastingAlarms(diagnostics.events, Date.now());
    const reports = members.flatMap(({ name }) => view.node(name).lastReport ?? []);
    const isAnyMissing = members.some(({ name }) => !ring.isRemoved(name) && !view.node(name).reachable);
    return uncachedReply(200, {
      clusterId: cluster,
      epoch,
      partitions: ring.vnodes,
      replicas,
      replicasChange: replicasChangeOf(ring.topology),
      limits: { valueBytes: this.valueBytesMax, keyBytes: KEY_BYTES_MAX, bucketBytes: BUCKET_BYTES_MAX },
      nodes: {
        up,
        down: members.length - up,
        joining: members.filter(({ state }) => state === 'joining').length,
        leaving: members.filter(({ state }) => state === 'leaving').length,
      },
      reaping: { lastAt: isoTimeOf(reaped?.atMs), waitsFor: ring.isMoving ? 'change' : 'nothing' },
      backups: backupAges(
        members.flatMap(({ name }) => view.node(name).lastBackups ?? []),
        Date.now(),
      ),
      noBackupLocation:
        (reports.length > 0 && reports.every(({ backup }) => backup.status === 'off')) || undefined,
      unavailable: availabilityOf(view, ring).unavailable,
      outage: writeOutage(view),
      alarms: alarms.length === 0 ? undefined : alarms,
      expiring: expiring(expiries, Date.now()),
      busSplit: view.busSplit && { servers: view.busSplit.servers, nodes: view.busSplit.stranded.length },
      busRecovering:
        (isAnyMissing && diagnostics && hasJustRegainedBus(diagnostics, Date.now())) || undefined,
      platform: view.platform,
      zones: members.some(({ zone }) => zone !== members[0]?.zone)
        ? { coordinator: view.zone ?? null, nats: view.busZone ?? null }
        : undefined,
      version: view.version,
    } satisfies ClusterSummary);
  }

  nodes({ principal }: HttpRequest): Reply {
    principal.authorizeOperator();
    return uncachedReply(200, { nodes: nodeStats(this.view, ringOf(this.view)) } satisfies NodeList);
  }

  /** Returns the ring, encoded once per topology because it has thousands of vnodes. */
  ring({ principal }: HttpRequest): Reply {
    principal.authorizeOperator();
    const ring = ringOf(this.view);
    if (this.ringText?.ring !== ring) this.ringText = { ring, json: JSON.stringify(ringJson(ring)) };
    return {
      status: 200,
      headers: { 'Content-Type': 'application/json', ...NO_STORE },
      body: this.ringText.json,
    };
  }

  change({ principal }: HttpRequest): Reply {
    principal.authorizeOperator();
    return uncachedReply(200, changeStatus(this.view, ringOf(this.view)));
  }

  locate(request: HttpRequest): Reply {
    const { view } = this;
    const name = keyInPath(request.path, LOCATE_PREFIX);
    request.principal.authorize('read', bucketOf(name));
    const position = positionOf(locatesAtomicKey(request.query) ? atomicKeyOf(name) : name);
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
    return uncachedReply(200, {
      vnode,
      position: positionHex(position),
      preferenceList,
    } satisfies KeyLocation);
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

/**
 * Returns a vnode's future owners. Later in a move, the transition replicas are the former owners, which are
 * not pending.
 */
function pendingOf(ring: Ring, vnode: number): string[] {
  if (ring.topology.move?.phase !== 'filling') return [];
  return ring.transitionReplicas(vnode).filter((name) => name !== undefined);
}

export function ringOf(view: ClusterView): Ring {
  if (view.ring !== undefined) return view.ring;
  throw new Refused(NOT_READY);
}
