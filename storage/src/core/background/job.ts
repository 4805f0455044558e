/** These jobs cannot run inside a commit group, so the runner only tells the host when to run a slice. */
export type HostJobName = 'backup' | 'row_count' | 'key_index' | 'vacuum';

/** `jobs.ts` describes each job. Operators see these names. */
export type JobName =
  | HostJobName
  | 'transfer'
  | 'transfer_request'
  | 'transfer_response'
  | 'hint_count'
  | 'hint_page'
  | 'hint_merge'
  | 'verify'
  | 'own_hints'
  | 'restored_hints'
  | 'cleanup'
  | 'tree_build'
  | 'catch_up'
  | 'leaf_recount'
  | 'anti_entropy'
  | 'repair_merge'
  | 'scrub'
  | 'prune'
  | 'sweep'
  | 'intent_sweep'
  | 'key_count'
  | 'watch_scan';

/** How much one slice may read or write. It may exceed this by one row. */
export interface SliceSize {
  readonly rows: number;
  readonly bytes: number;
}

/** What a slice has read or written. */
export interface Work extends SliceSize {
  /** The bytes that it sent to a peer or took from one, which count towards the job's rate limit. */
  readonly transferred?: number;
  /** How many of the rows it changes, if that may be few of them. */
  readonly rowsWritten?: number;
}

export type RateLimit = 'transfer' | 'repair';

/** What the runner must know to charge a job to the budget. */
export interface JobCosts {
  /** Rows `in order` share pages, while each `scattered` row may be on a page of its own. */
  readonly rows: 'in order' | 'scattered';
  readonly isWriting?: true;
  /** It writes new pages, which lie side by side, so the kernel merges their writes. */
  readonly isAppending?: true;
  /** The fewest rows of a slice, if that is more than usual. */
  readonly rowsMin?: number;
  /** The most rows of a slice, if that is fewer than usual. */
  readonly rowsMax?: number;
  /** Requests add to the job's work, so it gets at least two disk operations for each: one to keep up, and one to catch up. */
  readonly mustKeepUp?: true;
  /** Keys lack copies until the job ends, so it takes all the room that requests leave. */
  readonly restoresCopies?: true;
  /** Which of the operator's limits on bytes per second applies. */
  readonly limit?: RateLimit;
}

/** The core's interface to the jobs that the host runs. */
export interface HostJobs {
  isWaiting(name: HostJobName): boolean;
  /** Lets the job run one slice, right after this commit group. */
  grant(name: HostJobName, size: SliceSize): void;
  progress(name: HostJobName): number | undefined;
}
