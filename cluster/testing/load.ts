import { CircletError, type ReadResult } from '@circlet/client/index.ts';
import { clientAt, textsOf } from './client.ts';

const WORKERS = 6;

/**
 * Each worker counts up in a key of its own, reading before it writes, through one coordinator and then the other: what was
 * acknowledged must be there, and the counter never goes back. There are two ways to be promised that (docs/guarantees.md), and half
 * of the workers take each: strict quorums, or sloppy ones and a read that shows the context of the last write. A sloppy read without
 * it does go back, when one owner and a fallback were the first to return to a restarted bus.
 */
export class Load {
  asked = 0;
  readonly failed: string[] = [];
  private readonly wentBack: string[] = [];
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

  /** Throws unless every counter is where it was acknowledged last, on all three owners, or further, and none ever went back. */
  async check(): Promise<void> {
    if (this.wentBack.length > 0) throw new Error(this.wentBack.join(', '));
    for (const [key, last] of this.acknowledged) {
      const read = await clientAt(this.urls[0]).get('load', key, { r: 3, pr: 3 });
      if (read.siblings.length === 0 || highestIn(read) < last)
        throw new Error(`${key} was at ${last}, and is read as [${textsOf(read).join(', ')}]`);
    }
  }

  private async work(key: string, sloppy: boolean): Promise<void> {
    let session: string | undefined;
    for (let n = 0; !this.isOver; n++) {
      const client = clientAt(this.urls[n % this.urls.length]);
      const before = await this.counted('GET', client.get('load', key, { sloppy, r: 2, context: session }));
      if (before === undefined) continue;
      const was = highestIn(before);
      const last = this.acknowledged.get(key) ?? 0;
      if (was < last) this.wentBack.push(`${key} from ${last} to ${was}`);
      const put = await this.counted(
        'PUT',
        client.put('load', key, `${was + 1}`, { sloppy, w: 2, context: before.context }),
      );
      if (put === undefined) continue;
      this.acknowledged.set(key, was + 1);
      if (sloppy) session = put.context;
    }
  }

  /** Undefined when the call failed. */
  private async counted<T>(method: string, call: Promise<T>): Promise<T | undefined> {
    this.asked++;
    try {
      return await call;
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      this.failed.push(`${method} ${error.status ?? error.message} ${error.code}`);
      return undefined;
    }
  }
}

/** 0 for a missing key. There can be several values: a put whose coordinator died may be applied after the next one was sent. */
function highestIn(read: ReadResult): number {
  return Math.max(0, ...textsOf(read).map(Number));
}
