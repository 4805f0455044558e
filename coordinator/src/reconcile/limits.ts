/** The time limits of a module. Tests shorten them. */
export interface Limits {
  /**
   * The limit for one merge, and so the longest that it delays a request. A typical merge is thousands of
   * times faster.
   */
  readonly mergeMs: number;
  /**
   * The CPU time for starting, loading and checking a module, which typically takes 0.3 s. A refusal lasts until the
   * coordinator restarts, so time that a busy machine withholds must not count.
   */
  readonly loadCpuMs: number;
  /** The elapsed time for the same, which ends a module that waits for something. */
  readonly loadMs: number;
  /**
   * The backoff before a dead process is restarted. It doubles, so a module that always fails costs little.
   */
  readonly pauseMsMin: number;
  readonly pauseMsMax: number;
}

export const LIMITS: Limits = {
  mergeMs: 250,
  loadCpuMs: 10_000,
  loadMs: 60_000,
  pauseMsMin: 100,
  pauseMsMax: 30_000,
};

/** A coordinator serves only once its modules have loaded, so it names a module that takes this long. */
export const SLOW_LOAD_MS = 10_000;

/**
 * The heap of a module's process. Memory outside the heap (typed arrays) is bounded only by the time limit.
 */
export const HEAP_MIB_MAX = 64;
/**
 * The total size of one merge's siblings, equal to what a get can return. A thousand of the largest values
 * would be 512 MiB.
 */
export const SIBLINGS_BYTES_MAX = 8 * 2 ** 20;
/** Larger than any cluster's value limit. A larger result is a bug in the module, and is not copied back. */
export const RESULT_BYTES_MAX = 4 * 2 ** 20;
/** The queued merges per module. Beyond this, returning the siblings is better than waiting. */
export const WAITING_MAX = 64;
/** Each module is a process of about 40 MB. */
export const MODULES_MAX = 32;
/** The modules that load concurrently. Loading all at once on a few cores would make good ones time out. */
export const LOADING_MAX = 4;
