import type { Backup, BackupList } from '@circlet/api/backups.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Call } from '../request.ts';
import { ringOf } from '../cluster/cluster.ts';
import { timeOf } from '../parse/http-date.ts';
import { livenessOf } from '../cluster/node-stats.ts';
import { checkOrigin } from './changes.ts';
import type { AdminPort } from '../../service/port.ts';
import type { Handled } from '../problem-response.ts';
import { invalidParameter } from '../../service/problems.ts';
import { freshReply, type Reply } from '../reply.ts';

/** `/v1/backups` of the admin listener. Each storage pod backs itself up; here it is asked to, and what it says is shown. */
const PREFIX = '/v1/backups/';

export class BackupRequests {
  private readonly port: AdminPort;

  constructor(port: AdminPort) {
    this.port = port;
  }

  list(): Reply {
    const { topology } = ringOf(this.port.cluster);
    const nodes = topology.members.map(({ name }) => this.stateOf(name));
    return freshReply(200, { nodes } satisfies BackupList);
  }

  begin(call: Call): Handled {
    checkOrigin(call);
    const name = call.path.slice(PREFIX.length);
    const why = this.whyNot(ringOf(this.port.cluster), name);
    if (why !== undefined)
      return { problem: { code: 'backup_refused', detail: `${name} ${why}.`, outcome: 'none' }, headers: {} };
    this.port.backUp(name);
    return freshReply(202, this.stateOf(name));
  }

  private whyNot(ring: Ring, name: string): string | undefined {
    const member = ring.member(name);
    if (member === undefined) throw invalidParameter('node', 'There is no storage pod of that name.');
    if (livenessOf(this.port.cluster, ring, name) !== 'alive')
      return 'is down, not ready or cannot be reached: ask again when it serves';
    if (member.state === 'refilling' || member.state === 'joining')
      return `is ${member.state}, and has not got everything yet: ask again when it is active`;
    if (this.stateOf(name).status === 'off') return 'has no place for backups: start it with --backup-dir';
    return undefined;
  }

  private stateOf(name: string): Backup {
    const { reachable, lastReport } = this.port.cluster.node(name);
    // What it said last says nothing of what has become of it.
    const backup = reachable ? lastReport?.backup : undefined;
    return {
      name,
      status: backup?.status ?? 'unknown',
      begun: timeOf(backup?.begunMs),
      copied: backup?.copied ?? 0,
      of: backup?.of ?? 0,
      reason: backup?.reason || null,
      whole: timeOf(backup?.wholeMs),
    };
  }
}
