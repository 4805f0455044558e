import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { MajorityLoss } from '@circlet/shared/protocol/node-node/majority-loss.ts';
import type { LastBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { JobReport } from '@circlet/shared/protocol/operator-node/jobs.ts';

/** What a storage node has last said about itself. It stays when the node falls silent. */
export class ReportedStatus {
  /** Undefined until the node's current boot has acknowledged a heartbeat. */
  lastReport: HeartbeatAck | undefined;
  reportEpoch: number | undefined;
  liveKeys: number | undefined;
  jobs: readonly JobReport[] | undefined;
  /** The vnodes in which the node holds hints. Undefined if it holds none, or did not say. */
  hintedVnodes: ReadonlySet<number> | undefined;
  /** The zone of the node's NATS server, if that is not the node's own. */
  natsZone: string | undefined;
  freeBytes: number | undefined;
  engine: string | undefined;
  lastBackups: LastBackups | undefined;
  /** The last alarm `majority_lost` that the node has reported. */
  majorityLoss: MajorityLoss | undefined;

  record(report: HeartbeatAck): void {
    this.lastReport = report;
    this.liveKeys = report.liveKeys?.keys;
    this.jobs = report.runningJobs?.jobs;
    this.hintedVnodes = report.hintedVnodes && new Set(report.hintedVnodes.vnodes);
    this.natsZone = report.farServer?.zone;
    this.lastBackups = report.lastBackups && { ...report.lastBackups, attempts: report.backupAttempts };
    this.majorityLoss = report.majorityLost ?? this.majorityLoss;
  }

  onRestart(): void {
    this.lastReport = undefined;
    this.freeBytes = undefined;
    this.engine = undefined;
  }
}
