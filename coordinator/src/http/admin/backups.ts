import type { Backup, BackupList, ClusterBackupList } from '@circlet/shared/api/backups.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { HttpRequest } from '../request.ts';
import { requireClient } from './require-client.ts';
import { ringOf } from '../cluster/cluster.ts';
import { isoTimeOf } from '../parse/http-date.ts';
import { livenessOf } from '../cluster/node-stats.ts';
import { checkOrigin } from './changes.ts';
import { recentBusOutage } from '../../service/outage.ts';
import type { AdminPort } from '../../service/port.ts';
import type { HandlerResult } from '../problem-response.ts';
import { invalidParameter } from '../../service/problems.ts';
import { uncachedReply, type Reply } from '../reply.ts';

const PREFIX = '/v1/backups/';
const UNREACHABLE = 'is down, not ready or unreachable: retry when it is serving';

/**
 * Handles `/v1/backups`. Each storage node makes its own backup; this class only triggers it and shows the
 * reported status.
 */
export class BackupHandler {
  private readonly port: AdminPort;

  constructor(port: AdminPort) {
    this.port = port;
  }

  list(): Reply {
    const { topology } = ringOf(this.port.cluster);
    const nodes = topology.members.map(({ name }) => this.stateOf(name));
    return uncachedReply(200, { nodes } satisfies BackupList);
  }

  /** Only storage nodes can read the backups. One may not reach their location, so a second is asked too. */
  async listOfCluster(): Promise<HandlerResult> {
    const states = ringOf(this.port.cluster).topology.members.map(({ name }) => this.stateOf(name));
    if (states.every(({ status }) => status === 'off'))
      return uncachedReply(200, { backups: [] } satisfies ClusterBackupList);
    const candidates = states.filter(({ status }) => status !== 'off' && status !== 'unknown');
    let detail = 'No storage node that makes backups can be reached.';
    for (const { name, reason } of candidates.toReversed().slice(0, 2)) {
      const response = await this.port.listBackups(name);
      if (response.kind === 'backups' && response.reason === '') {
        const torn = new Set(response.torn);
        const backups = response.backups.map(({ isDegraded, ...each }, i) => ({
          ...each,
          missing: [...each.missing],
          complete: each.missing.length === 0 && !torn.has(i),
          ...(torn.has(i) && { torn: true as const }),
          ...(isDegraded && { degraded: true as const }),
        }));
        return uncachedReply(200, { backups } satisfies ClusterBackupList);
      }
      detail =
        response.kind === 'backups'
          ? `${name} cannot read the backups: ${response.reason}.`
          : `${name} did not list the backups in time: ${reason ?? 'it may not reach the backup location'}.`;
    }
    return { problem: { code: 'backup_refused', ...this.withBusCause(detail) }, headers: {} };
  }

  async begin(request: HttpRequest): Promise<HandlerResult> {
    checkOrigin(request);
    await requireClient(this.port, request);
    const name = request.path.slice(PREFIX.length);
    const reason = this.refusalReason(ringOf(this.port.cluster), name);
    if (reason !== undefined) {
      const detail = `${name} ${reason}.`;
      const cause = reason === UNREACHABLE ? this.withBusCause(detail) : { detail };
      return { problem: { code: 'backup_refused', ...cause, outcome: 'none' }, headers: {} };
    }
    request.change = { node: name };
    this.port.backUp(name);
    return uncachedReply(202, this.stateOf(name));
  }

  /** Tells the caller if a node may be silent only because of NATS, and so may return within seconds. */
  private withBusCause(detail: string): { readonly detail: string; readonly reason?: string } {
    const outage = recentBusOutage(this.port.cluster);
    return outage === undefined
      ? { detail }
      : { reason: outage.reason, detail: `${outage.detail} ${detail}` };
  }

  private refusalReason(ring: Ring, name: string): string | undefined {
    const member = ring.member(name);
    if (member === undefined) throw invalidParameter('node', 'No storage node has this name.');
    if (livenessOf(this.port.cluster, ring, name) !== 'alive') return UNREACHABLE;
    if (member.state === 'refilling')
      return 'is refilling and does not have all its data yet: retry when it is active';
    if (this.stateOf(name).status === 'off')
      return 'has no backup directory: start it with --backup-dir or --backup-url, or on Kubernetes add a backup component. "circlet dev" makes no backups: save its data with "circlet export --all"';
    return undefined;
  }

  private stateOf(name: string): Backup {
    const { reachable, lastReport } = this.port.cluster.node(name);
    // The last report of an unreachable pod may be out of date.
    const { backup, backupCorruptRows } = (reachable ? lastReport : undefined) ?? {};
    return {
      name,
      status: backup?.status ?? 'unknown',
      begun: isoTimeOf(backup?.startedMs),
      copied: backup?.copied ?? 0,
      of: backup?.total ?? 0,
      reason: backup?.reason || null,
      whole: isoTimeOf(backup?.lastCompleteMs),
      corruptRows: backupCorruptRows,
    };
  }
}
