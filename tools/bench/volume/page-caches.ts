import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { ProcessLimits } from '../runner/cgroups.ts';

const EVERY_MS = 200;

/**
 * Keeps each process's page cache at a size, by having the kernel reclaim the excess. A memory limit would include the
 * heap, and so would need a far larger store. Only the pages that a process reads after `attach` count.
 */
export class PageCaches extends ProcessLimits {
  private readonly timer: NodeJS.Timeout;

  constructor(bytes: number) {
    // A process waits, and is not killed, if it allocates just while the limit is lowered.
    super('memory', { v1: { 'memory.oom_control': 1 }, v2: {} });
    this.timer = setInterval(() => {
      for (const folder of this.folders.values()) this.shrink(folder, bytes);
    }, EVERY_MS);
  }

  /** Drops what a process has left in the cache, as if its successor ran on another machine. */
  empty(pid: number): void {
    this.shrink(must(this.folders.get(pid), 'the process was attached'), 0);
  }

  override [Symbol.dispose](): void {
    clearInterval(this.timer);
    super[Symbol.dispose]();
  }

  private shrink(folder: string, bytes: number): void {
    const read = (file: string) => readFileSync(join(folder, file), 'utf8');
    const write = (file: string, value: number) => writeFileSync(join(folder, file), `${value}`);
    const excess = Number(/^(?:cache|file) (\d+)/m.exec(read('memory.stat'))?.[1]) - Math.round(bytes);
    if (excess <= 0) return;
    try {
      if (this.cgroup.isV2) write('memory.reclaim', excess);
      else write('memory.limit_in_bytes', Number(read('memory.usage_in_bytes')) - excess);
    } catch (error) {
      // Dirty pages stay until the next time.
      if (!['EBUSY', 'EAGAIN', 'EINTR'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
    if (!this.cgroup.isV2) write('memory.limit_in_bytes', -1);
  }
}
