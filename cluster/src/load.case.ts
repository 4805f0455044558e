import { call } from './http.case.ts';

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
      const { status, body } = await call('GET', `${this.urls[0]}/v1/kv/load/${key}?r=3&pr=3`);
      if (status > 300 || highestIn(body) < last)
        throw new Error(`${key} was at ${last}, and is answered ${status} ${body.toString()}`);
    }
  }

  private async work(key: string, isSloppy: boolean): Promise<void> {
    let session: string | undefined;
    for (let n = 0; !this.isOver; n++) {
      const url = `${this.urls[n % this.urls.length]}/v1/kv/load/${key}?sloppy=${isSloppy}`;
      const before = await this.ask('GET', `${url}&r=2`, undefined, showing(session));
      if (before === undefined) continue;
      const was = before.status === 404 ? 0 : highestIn(before.body);
      const last = this.acknowledged.get(key) ?? 0;
      if (was < last) this.wentBack.push(`${key} from ${last} to ${was}`);
      const put = await this.ask('PUT', `${url}&w=2`, String(was + 1), showing(before.context));
      if (put === undefined) continue;
      this.acknowledged.set(key, was + 1);
      if (isSloppy) session = put.context;
    }
  }

  private async ask(...args: Parameters<typeof call>) {
    this.asked++;
    const answer = await call(...args).catch((error: unknown) => String(error));
    if (typeof answer === 'string') {
      // Its coordinator is dead: whether it was done, nobody says.
      this.failed.push(`${args[0]} ${answer}`);
      return undefined;
    }
    if (answer.status <= 300 || answer.status === 404) return answer;
    this.failed.push(`${args[0]} ${answer.status} ${answer.code}`);
    return undefined;
  }
}

const showing = (context: string | undefined) =>
  context === undefined ? {} : { 'circlet-context': context };

/** Of several values, too: a put whose coordinator died may be done when the next has been asked for. */
function highestIn(body: Buffer): number {
  const lines = body.toString().split(/\r?\n/);
  return Math.max(...lines.filter((line) => /^\d+$/.test(line)).map(Number));
}
