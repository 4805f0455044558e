import { CircletError, type ReadResult } from '@circlet/client/index.ts';
import { clientAt, textsOf } from './client.ts';

const WORKERS = 6;

/**
 * A background load that checks for lost and stale values. Each worker increments a counter in its own key by
 * read-modify-write, alternating between the coordinators. A read must never return less than the last
 * acknowledged value.
 *
 * Circlet promises that in two ways (docs/concepts/guarantees.md), and half of the workers use each: strict
 * quorums, or sloppy quorums with reads that send the context of the last write. A sloppy read without that
 * context can be stale, for example when one owner and a fallback are the first to reconnect to a restarted
 * bus.
 */
export class Load {
  readonly keys = WORKERS;
  sent = 0;
  readonly failed: string[] = [];
  private readonly staleReads: string[] = [];
  private readonly urls: readonly string[];
  private isOver = false;
  private readonly acknowledged = new Map<string, number>();
  private readonly workers: readonly Promise<void>[];

  /** Base URLs of coordinators. */
  constructor(urls: readonly string[]) {
    this.urls = urls;
    this.workers = Array.from({ length: WORKERS }, (_, i) => this.work(`w${i}`, i % 2 === 0));
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.workers);
  }

  /**
   * Throws if a read was ever stale, or if reading all owners returns less than a counter's last
   * acknowledged value.
   */
  async check(): Promise<void> {
    if (this.staleReads.length > 0) throw new Error(this.staleReads.join(', '));
    for (const [key, last] of this.acknowledged) {
      const read = await clientAt(this.urls[0]).get('load', key, { r: 'all', pr: 'all' });
      if (read.siblings.length === 0 || highestIn(read) < last)
        throw new Error(`${key} was at ${last}, and is read as [${textsOf(read).join(', ')}]`);
    }
  }

  private async work(key: string, sloppy: boolean): Promise<void> {
    let session: string | undefined;
    for (let n = 0; !this.isOver; n++) {
      const client = clientAt(this.urls[n % this.urls.length]);
      const before = await this.counted(
        'GET',
        client.get('load', key, { sloppy, r: 'quorum', context: session }),
      );
      if (before === undefined) continue;
      const current = highestIn(before);
      const last = this.acknowledged.get(key) ?? 0;
      if (current < last) this.staleReads.push(`${key} from ${last} to ${current}`);
      const put = await this.counted(
        'PUT',
        client.put('load', key, `${current + 1}`, { sloppy, w: 'quorum', context: before.context }),
      );
      if (put === undefined) continue;
      this.acknowledged.set(key, current + 1);
      if (sloppy) session = put.context;
    }
  }

  /** Counts the call, and records its failure. Returns undefined if it failed. */
  private async counted<T>(method: string, call: Promise<T>): Promise<T | undefined> {
    this.sent++;
    try {
      return await call;
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      this.failed.push(`${method} ${error.status ?? error.message} ${error.code}`);
      return undefined;
    }
  }
}

/**
 * Returns 0 for a missing key. There can be siblings: a put whose coordinator died may be applied after the
 * next one was sent.
 */
function highestIn(read: ReadResult): number {
  return Math.max(0, ...textsOf(read).map(Number));
}
