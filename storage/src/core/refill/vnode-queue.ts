import type { JobName, SliceSize, Work } from '../background/job.ts';
import type { Runner, Slice } from '../background/runner.ts';
import type { Cycle } from '../effects.ts';

/**
 * Keeps one task for each peer and vnode, and runs as many of a peer's as fit into a slice. With a slice for each, a
 * move would take time for every vnode, however little it holds. An instance lasts for one topology.
 */
export class VnodeQueue {
  private readonly runner: Runner;
  private readonly job: JobName;
  private readonly tasksByPeer = new Map<string, Map<number, Slice>>();

  constructor(runner: Runner, job: JobName) {
    this.runner = runner;
    this.job = job;
  }

  add(cycle: Cycle, peer: string, vnode: number, task: Slice): void {
    const tasks = this.tasksByPeer.get(peer) ?? new Map<number, Slice>();
    this.tasksByPeer.set(peer, tasks.set(vnode, task));
    const run: Slice = (later, size) => {
      const work = runSome(later, tasks, size);
      if (tasks.size > 0) this.runner.submit(later, this.job, run, peer);
      return work;
    };
    this.runner.submit(cycle, this.job, run, peer);
  }
}

function runSome(cycle: Cycle, tasks: Map<number, Slice>, size: SliceSize): Work {
  let [rows, bytes, transferred] = [0, 0, 0];
  for (const [vnode, task] of tasks) {
    tasks.delete(vnode);
    const work = task(cycle, { rows: size.rows - rows, bytes: size.bytes - bytes });
    rows += Math.max(1, work?.rows ?? 0);
    bytes += work?.bytes ?? 0;
    transferred += work?.transferred ?? 0;
    // The rest of the slice would not be worth a round trip.
    if (2 * rows > size.rows || 2 * bytes > size.bytes) break;
  }
  return { rows, bytes, transferred };
}
