import { closeSync, openSync, read } from 'node:fs';
import { POOL_THREADS } from '../../engines/durable/row-prefetch.ts';
import { TablePage } from './table-page.ts';

/** One of Node's threads stays free for the sync of the WAL. */
const READS_MAX = Math.max(1, POOL_THREADS - 1);

/** Reads pages of the database file in Node's thread pool, past SQLite and its WAL. */
export class PageFile {
  private readonly file: number;
  private readonly pageBytes: number;
  private readonly queued: (() => void)[] = [];
  private readonly pending = new Map<number, Promise<TablePage>>();
  private running = 0;
  private isClosed = false;

  constructor(path: string, pageBytes: number) {
    this.file = openSync(path, 'r');
    this.pageBytes = pageBytes;
  }

  /** A path that leads other processes to the open file, even after it has been deleted. */
  get lastingPath(): string {
    return `/proc/${process.pid}/fd/${this.file}`;
  }

  /** A page that cannot be read is empty. SQLite reports the error when it reads that page itself. */
  read(number: number): Promise<TablePage> {
    let page = this.pending.get(number);
    if (page === undefined) {
      page = new Promise((resolve) => this.queued.push(() => this.start(number, resolve)));
      this.pending.set(number, page);
      this.startNext();
    }
    return page;
  }

  /** Call it after SQLite has closed the file, because closing any descriptor releases the process's lock on it. */
  close(): void {
    this.isClosed = true;
    if (this.running === 0) closeSync(this.file);
  }

  private startNext(): void {
    if (this.running < READS_MAX && !this.isClosed) this.queued.shift()?.();
  }

  private start(number: number, resolve: (page: TablePage) => void): void {
    const bytes = Buffer.allocUnsafe(this.pageBytes);
    this.running++;
    read(this.file, bytes, 0, bytes.length, Math.max(0, number - 1) * bytes.length, (error, length) => {
      bytes.fill(0, error === null ? length : 0);
      this.running--;
      this.pending.delete(number);
      if (this.isClosed) this.close();
      this.startNext();
      resolve(new TablePage(bytes));
    });
  }
}
