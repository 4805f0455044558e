import type { HostJobName, JobCosts, JobName, SliceSize, Work } from './background/job.ts';
import type { Components } from './components.ts';
import type { Cycle } from './effects.ts';

/** One kind of background work. A job without `isDue` and `run` follows messages, and its part submits the slices. */
export interface Job extends JobCosts {
  /** Checked once a second, and before each slice. */
  readonly isDue?: (node: Components) => boolean;
  /** Runs one slice. If it returns undefined, the job rests until the next second. */
  readonly run?: (node: Components, cycle: Cycle, size: SliceSize) => Work | undefined;
  /** The share that is done, from 0 to 1, or undefined while there is nothing to report. */
  readonly progress?: (node: Components) => number | undefined;
}

/** In a split brain the topology may be the wrong one, so no row is dropped or moved for it. */
const trusted = (node: Components) => (node.splitBrain.isConflicted ? undefined : node.reconfiguration);

const cleanup = (kind: 'drop' | 'hint'): Job => ({
  rows: 'in order',
  isWriting: true,
  isDue: (node) => trusted(node)?.cleanup.pending === kind,
  run: (node, cycle, size) => trusted(node)?.cleanup.runSlice(cycle, size, node.gossip.isConfirmedAlive),
  progress: (node) => (trusted(node)?.cleanup.pending === kind ? trusted(node)?.cleanup.progress : undefined),
});

const onHost = (name: HostJobName): Omit<Job, 'rows'> => ({
  isDue: (node) => node.options.hostJobs?.isWaiting(name) === true,
  run: (node, _cycle, size) => {
    node.options.hostJobs?.grant(name, size);
    return { rows: size.rows, bytes: 0 };
  },
  progress: (node) => node.options.hostJobs?.progress(name),
});

/** All background work of a storage node. `background/runner.ts` runs it within one budget. */
export const JOBS: Readonly<Record<JobName, Job>> = {
  // Refills and moves: the receiver lists what it has, an owner responds, and the receiver merges the rows.
  transfer_request: { rows: 'in order', restoresCopies: true, limit: 'transfer' },
  transfer_response: { rows: 'in order', restoresCopies: true, limit: 'transfer' },
  transfer: {
    rows: 'in order',
    isWriting: true,
    isAppending: true,
    restoresCopies: true,
    limit: 'transfer',
    progress: (node) => node.refillClient.shareDone,
  },
  cleanup: cleanup('drop'),
  restored_hints: cleanup('hint'),
  own_hints: {
    rows: 'scattered',
    isWriting: true,
    // A merged hint may be deleted, and a backup's snapshot lacks the row that it went into.
    isDue: (node) =>
      trusted(node)?.ownHints.isScanned === false &&
      !node.hasOutdatedRows &&
      !node.backupBarrier.isHoldingHints,
    run: (node, cycle, size) => trusted(node)?.ownHints.runSlice(cycle, size),
  },
  verify: {
    rows: 'scattered',
    isDue: (node) => node.scrubber.unverifiedVnodes > 0 && trusted(node)?.hasOutdatedRows === false,
    run: (node, cycle, size) => node.scrubber.verify(cycle, size),
    progress: ({ scrubber }) => shareDone(scrubber.unverifiedVnodes, scrubber.vnodesToVerify),
  },

  // Hinted handoff: the holder counts its hints and reads a page, and the owner merges it.
  hint_count: {
    rows: 'in order',
    restoresCopies: true,
    isDue: (node) => node.hints?.isCounting === true,
    run: (node, _cycle, size) => node.hints?.countSlice(size),
  },
  hint_page: { rows: 'in order', restoresCopies: true, mustKeepUp: true },
  hint_merge: {
    rows: 'scattered',
    // A slice's time includes checkpoints, which smaller slices would not shorten.
    rowsMin: 24,
    // A node that has just returned seems idle, but its first requests would wait for the slice and its checkpoint.
    rowsMax: 64,
    isWriting: true,
    restoresCopies: true,
    mustKeepUp: true,
  },

  // Repair. The scrub reads rows in order, but looks each one up in the key index.
  leaf_recount: {
    rows: 'in order',
    restoresCopies: true,
    isDue: (node) => node.trees?.hasStaleLeaves === true,
    run: (node, _cycle, size) => node.trees?.recountStale(size),
  },
  tree_build: {
    rows: 'in order',
    restoresCopies: true,
    isDue: (node) => node.readiness.ready && !node.antiEntropy.areTreesBuilt,
    run: (node, cycle, size) => node.buildTrees(cycle, size),
    progress: (node) => node.antiEntropy.buildProgress,
  },
  catch_up: { rows: 'scattered', rowsMax: 64, restoresCopies: true, mustKeepUp: true, limit: 'repair' },
  anti_entropy: { rows: 'scattered', restoresCopies: true, mustKeepUp: true, limit: 'repair' },
  repair_merge: { rows: 'scattered', isWriting: true, restoresCopies: true, mustKeepUp: true },
  scrub: {
    rows: 'scattered',
    // Each lookup can miss the cache, which the first slice and one after a cheap recount do not expect.
    rowsMax: 16,
    isDue: (node) => node.scrubber.isDue,
    run: (node, cycle, size) => node.scrubber.scrubNext(cycle, size),
    progress: (node) => node.scrubber.progress,
  },

  // Deleted and expired data. A sweep writes its rows once the other owners have agreed.
  prune: {
    rows: 'in order',
    isWriting: true,
    isDue: ({ readiness, pruner }) => readiness.ready && pruner.isRunning,
    run: ({ pruner, replicas }, _cycle, size) => {
      const before = replicas.mutations;
      const work = pruner.runSlice(size, (entries) => {
        replicas.repairCorrupt(entries);
        for (const entry of entries) if (entry.kind === 'found') replicas.pruneIfDue(entry.at, entry.value);
      });
      return work && { ...work, rowsWritten: replicas.mutations - before };
    },
    progress: (node) => node.pruner.progress,
  },
  // Each slice waits for the other owners, so small slices would fall behind the writes on a saturated node.
  sweep: { rows: 'in order', rowsMin: 64, mustKeepUp: true },

  // Abandoned transactions. Their keys stay locked until the sweep or a request meets them.
  intent_sweep: { rows: 'scattered', rowsMin: 8, mustKeepUp: true },

  // Reads for clients and operators.
  watch_scan: { rows: 'scattered' },
  key_count: {
    rows: 'in order',
    isDue: (node) => node.readiness.ready && node.usage?.recounted !== undefined,
    run: (node, _cycle, size) => node.usage?.countNext(size, node.replicas.repairCorrupt),
    progress: (node) => node.usage?.recounted,
  },
  backup: {
    rows: 'in order',
    // Reap rounds and sweeps wait for a cluster backup, so it must advance on a saturated node too.
    rowsMin: 64,
    ...onHost('backup'),
    progress: ({ options: { backups } }) =>
      backups?.state.status === 'running'
        ? backups.state.copied / Math.max(1, backups.state.total)
        : undefined,
  },

  // The engine's maintenance.
  row_count: { rows: 'in order', ...onHost('row_count') },
  key_index: { rows: 'scattered', isWriting: true, ...onHost('key_index') },
  vacuum: { rows: 'scattered', isWriting: true, ...onHost('vacuum') },
};

/** Starts the jobs that are due, and records the progress of all. Runs once a second. */
export function tickJobs(node: Components, cycle: Cycle): void {
  for (const name of Object.keys(JOBS) as JobName[]) {
    startIfDue(node, cycle, name);
    node.progress.record(name, JOBS[name].progress?.(node), cycle.now.monoMs);
  }
}

export function startIfDue(node: Components, cycle: Cycle, name: JobName): void {
  const { isDue, run } = JOBS[name];
  if (isDue?.(node) !== true) return;
  node.runner.repeat(cycle, name, (later, size) => (isDue(node) ? run?.(node, later, size) : undefined));
}

function shareDone(left: number, total: number): number | undefined {
  return left === 0 ? undefined : 1 - left / total;
}
