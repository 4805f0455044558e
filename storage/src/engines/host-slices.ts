import type { HostJobName, HostJobs, SliceSize } from '../core/background/job.ts';

/**
 * Lets the host's jobs wait for the node's runner. A commit group is synchronous, so a job that it resumes runs its
 * slice after the commit, and before the timer by which the runner measures it.
 */
export class HostSlices implements HostJobs {
  private readonly waiting = new Map<
    HostJobName,
    { resume(size: SliceSize): void; done: number | undefined }
  >();
  private readonly onWaiting: (name: HostJobName) => void;

  constructor(onWaiting: (name: HostJobName) => void) {
    this.onWaiting = onWaiting;
  }

  /** Resolves when the job may run a slice. `done` is the share that it has finished. */
  async next(name: HostJobName, done?: number): Promise<SliceSize> {
    return await new Promise((resume) => {
      this.waiting.set(name, { resume, done });
      this.onWaiting(name);
    });
  }

  isWaiting(name: HostJobName): boolean {
    return this.waiting.has(name);
  }

  grant(name: HostJobName, size: SliceSize): void {
    this.waiting.get(name)?.resume(size);
    this.waiting.delete(name);
  }

  progress(name: HostJobName): number | undefined {
    return this.waiting.get(name)?.done;
  }
}
