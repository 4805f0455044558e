import { ascii, type Infer, list, optional, struct, varint } from '../../codec/schema.ts';

/** The value of `done` that means all of a job. */
export const JOB_DONE = 10_000;

/** The name is text, so that a later release can add jobs. `leftMs` is absent while the job does not advance. */
const job = struct({ name: ascii(32, /^[a-z_]+$/), done: varint, leftMs: optional(varint) });
export type JobReport = Infer<typeof job>;

/** Part of a heartbeat ack while the node has background work to report. */
export const runningJobs = struct({ jobs: list(job, 64) });
