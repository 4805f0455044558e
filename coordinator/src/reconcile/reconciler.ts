import { setTimeout as sleep } from 'node:timers/promises';
import type { FailedCheck } from './check.ts';
import type { Place } from './contract.ts';
import { type Limits, SIBLINGS_BYTES_MAX, WAITING_MAX } from './limits.ts';
import type { MergeResponse } from './messages.ts';
import { ModuleProcess, type ModuleSilence } from './module-process.ts';
import type { StoredValue } from './stored.ts';

/** Runs one module: keeps a process for it, queues its merges, and restarts the process when it ends. */
export class Reconciler {
  private readonly file: string;
  private readonly limits: Limits;
  private readonly closing = new AbortController();
  private readonly running: Promise<void>;
  private process: ModuleProcess;
  private waiting = 0;
  /** Resolves when the last queued merge is done. */
  private queueTail: Promise<unknown> = Promise.resolve();

  static async load(file: string, limits: Limits): Promise<Reconciler | FailedCheck> {
    const process = new ModuleProcess(file, limits);
    const verdict = await process.load();
    return 'refused' in verdict ? verdict : new Reconciler(file, limits, process);
  }

  private constructor(file: string, limits: Limits, process: ModuleProcess) {
    this.file = file;
    this.limits = limits;
    this.process = process;
    this.running = this.keepRunning();
  }

  async merge(
    siblings: readonly StoredValue[],
    place: Place,
  ): Promise<MergeResponse | ModuleSilence | 'busy'> {
    if (siblings.reduce((sum, { value }) => sum + value.length, 0) > SIBLINGS_BYTES_MAX) return 'too_large';
    if (!this.process.isReady || this.waiting === WAITING_MAX) return 'busy';
    this.waiting++;
    // The caller's siblings may have other fields, which the module must not see.
    const values = siblings.map(({ value, contentType }) => ({ value, contentType }));
    const queuedAtMs = performance.now();
    const result = this.queueTail.then(async () => {
      this.waiting--;
      // Give up after waiting too long behind slow merges, so that delays do not accumulate.
      const isLate = performance.now() - queuedAtMs > this.limits.mergeMs;
      return isLate || !this.process.isReady ? 'busy' : await this.process.merge({ siblings: values, place });
    });
    this.queueTail = result;
    return await result;
  }

  async close(): Promise<void> {
    this.closing.abort();
    await this.process.end();
    await this.running;
  }

  private async keepRunning(): Promise<void> {
    const { signal } = this.closing;
    const { pauseMsMin, pauseMsMax } = this.limits;
    let pauseMs = pauseMsMin;
    for (;;) {
      const startedAtMs = performance.now();
      await this.process.ended;
      // The process ran for longer than the longest backoff, so this failure is a new one.
      if (performance.now() - startedAtMs > pauseMsMax) pauseMs = pauseMsMin;
      await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => undefined);
      if (signal.aborted) return;
      pauseMs = Math.min(2 * pauseMs, pauseMsMax);
      // The file may have changed, so it is checked again. If it is refused, the process ends and the next
      // backoff is longer.
      this.process = new ModuleProcess(this.file, this.limits);
      await this.process.load();
    }
  }
}
